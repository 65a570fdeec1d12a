"""Takes a license back. The refund commits with its removal, so neither happens without the other."""
from django.db import connection, transaction


def take_back(license):
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute(
            "select hookledger.request_refund(%s, %s)",
            [str(license.order_id), f"return {license.id}"],
        )
        license.delete()
