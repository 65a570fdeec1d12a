-- When a release that guards retries last completed a call of the cron route. Release 0.12.0 moves only `completed_at`.
alter table /* schema */invocations add column guarded_at timestamptz;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- What one event reports. A `paid` row has the invoice in `id`, and may lack the payment. A `total` is the sum of all
-- refunds so far. Amounts are in minor units, and a missing one stands for the whole payment. `is_undone` marks a failed
-- refund and a won dispute. An inquiry takes no money, and is left out.
create or replace function /* schema */payment_reports(provider text, event_type text, body bytea)
returns table (kind text, payment text, id text, amount numeric, is_undone boolean)
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  content jsonb;
  o jsonb;
  status text;
begin
  content := /* schema */readable_json(/* schema */readable_text(body));
  o := coalesce(content #> '{data,object}', content -> 'data', content -> 'resource');
  status := coalesce(o ->> 'status', o ->> 'state', '');
  case split_part(provider, '@', 1)
    when 'stripe' then
      payment := coalesce(o ->> 'payment_intent', o #>> '{payment,payment_intent}', o ->> 'charge', substring(o ->> 'id' from '^(?:pi|ch|py)_.*'));
      if event_type ~ '^(checkout\.session\.(completed|async_payment_succeeded)|(payment_intent|charge)\.succeeded|invoice(_payment)?\.(paid|payment_succeeded))$' then
        return query select 'paid', payment, coalesce(o ->> 'invoice', substring(o ->> 'id' from '^in_.*')),
          coalesce(o ->> 'amount_total', o ->> 'amount_received', o ->> 'amount_paid', o ->> 'amount_captured', o ->> 'amount')::numeric, false;
      elsif event_type = 'charge.refunded' then
        return query select 'total', payment, null, case when o ->> 'refunded' is distinct from 'true' then (o ->> 'amount_refunded')::numeric end, false;
      elsif event_type ~ '^(charge\.)?refund\.' then
        return query select 'refund', payment, o ->> 'id', (o ->> 'amount')::numeric, status in ('failed', 'canceled');
      elsif event_type like 'charge.dispute.%' and status not like 'warning\_%' then
        return query select 'dispute', payment, o ->> 'id', null::numeric, status in ('won', 'prevented');
      end if;
    when 'paddle' then
      if event_type in ('transaction.paid', 'transaction.completed') then
        return query select 'paid', o ->> 'id', null, (o #>> '{details,totals,grand_total}')::numeric, false;
      elsif event_type like 'adjustment.%' and o ->> 'action' = 'refund' then
        return query select 'refund', o ->> 'transaction_id', o ->> 'id', (o #>> '{totals,total}')::numeric, status in ('rejected', 'reversed');
      elsif event_type like 'adjustment.%' and o ->> 'action' like 'chargeback%' then
        -- A reversal is an adjustment of its own, which names only the action that it undoes.
        return query select 'dispute', o ->> 'transaction_id', replace(o ->> 'action', '_reverse', ''), null::numeric,
          status in ('rejected', 'reversed') or o ->> 'action' like '%\_reverse';
      end if;
    when 'polar' then
      if event_type like 'order.%' and status like '%refunded' then
        return query select 'total', o ->> 'id', null,
          case when status <> 'refunded' then (o ->> 'refunded_amount')::numeric + (o ->> 'refunded_tax_amount')::numeric end, false;
      elsif event_type like 'order.%' and status = 'paid' then
        return query select 'paid', o ->> 'id', null, (o ->> 'total_amount')::numeric, false;
      elsif event_type like 'refund.%' then
        return query select 'refund', o ->> 'order_id', o ->> 'id', (o ->> 'amount')::numeric + (o ->> 'tax_amount')::numeric, status in ('failed', 'canceled');
      elsif event_type like 'dispute.%' and status <> 'early_warning' then
        return query select 'dispute', o ->> 'order_id', o ->> 'id', null::numeric, status in ('won', 'prevented');
      end if;
    when 'lemonsqueezy' then
      -- Orders and invoices are numbered separately, so `id` tells them apart.
      if event_type ~ '^(order_created|subscription_payment_(success|recovered))$' then
        return query select 'paid', o ->> 'id', o ->> 'type', (o #>> '{attributes,total}')::numeric, false;
      elsif event_type like '%\_refunded' then
        return query select 'total', o ->> 'id', o ->> 'type',
          case when o #>> '{attributes,status}' <> 'refunded' then (o #>> '{attributes,refunded_amount}')::numeric end, false;
      end if;
    when 'paypal' then
      amount := abs(replace(coalesce(o #>> '{amount,value}', o #>> '{amount,total}'), '.', '')::numeric);
      if event_type ~ '^PAYMENT\.(CAPTURE|SALE)\.COMPLETED$' then
        return query select 'paid', o ->> 'id', null, amount, false;
      elsif event_type = 'CHECKOUT.ORDER.COMPLETED' then
        return query select 'paid', c ->> 'id', null, replace(c #>> '{amount,value}', '.', '')::numeric, false
          from jsonb_path_query(o, '$.purchase_units[*].payments.captures[*]') c;
      elsif event_type ~ '^PAYMENT\.(REFUND\.|\w+\.(REFUNDED|REVERSED)$)' then
        return query select 'refund', coalesce(o ->> 'capture_id', o ->> 'sale_id', substring(o ->> 'links' from '/(?:captures|sale)/([\w-]+)"'), o ->> 'id'),
          o ->> 'id', amount, upper(status) in ('FAILED', 'CANCELLED');
      elsif event_type like 'CUSTOMER.DISPUTE.%' and o ->> 'dispute_life_cycle_stage' is distinct from 'INQUIRY' then
        return query select 'dispute', o #>> '{disputed_transactions,0,seller_transaction_id}', o ->> 'dispute_id', null::numeric,
          status = 'RESOLVED' and o #>> '{dispute_outcome,outcome_code}' in ('RESOLVED_SELLER_FAVOUR', 'CANCELED_BY_BUYER', 'DENIED', 'RESOLVED_WITH_PAYOUT', 'NONE');
      end if;
    when 'mollie' then
      return query select 'refund', o ->> 'id', r ->> 'id', replace(r #>> '{amount,value}', '.', '')::numeric, r ->> 'status' in ('failed', 'canceled')
        from jsonb_path_query(o, '$._embedded.refunds[*]') r
        union all select 'dispute', o ->> 'id', c ->> 'id', null, c ->> 'reversedAt' is not null from jsonb_path_query(o, '$._embedded.chargebacks[*]') c;
      if not found and status = 'paid' then
        return query select 'paid', o ->> 'id', null, replace(o #>> '{amount,value}', '.', '')::numeric, false;
      end if;
    when 'adyen' then
      payment := coalesce(nullif(content ->> 'originalReference', ''), content ->> 'pspReference');
      amount := (content #>> '{amount,value}')::numeric;
      if event_type in ('REFUND', 'CANCEL_OR_REFUND') then
        return query select 'refund', payment, content ->> 'pspReference', case when event_type = 'REFUND' then amount end, content ->> 'success' = 'false';
      elsif content ->> 'success' is distinct from 'true' then
        return;
      elsif event_type in ('AUTHORISATION', 'CAPTURE') then
        return query select 'paid', payment, null, amount, false;
      elsif event_type in ('REFUND_FAILED', 'REFUNDED_REVERSED') then
        return query select 'refund', payment, content ->> 'pspReference', amount, true;
      elsif event_type ~ 'CHARGEBACK|ARBITRATION_(WON|LOST)$' then
        -- A reversed chargeback can still be lost, so that verdict counts as another dispute.
        return query select 'dispute', payment, case when event_type ~ '^SECOND_|_LOST$' then 'verdict' else 'chargeback' end, null::numeric,
          event_type ~ '_(REVERSED|WON)$';
      end if;
    when 'square' then
      -- A refunded payment stays completed. Its update reports that refund, so its handler may have to revoke.
      if o #>> '{payment,status}' in ('APPROVED', 'COMPLETED') and o #>> '{payment,refund_ids,0}' is null
        and coalesce(o #>> '{payment,refunded_money,amount}', '0') = '0' then
        return query select 'paid', o #>> '{payment,id}', null, (o #>> '{payment,total_money,amount}')::numeric, false;
      elsif event_type like 'refund.%' then
        return query select 'refund', o #>> '{refund,payment_id}', o #>> '{refund,id}', (o #>> '{refund,amount_money,amount}')::numeric,
          o #>> '{refund,status}' in ('REJECTED', 'FAILED');
      elsif o #>> '{dispute,state}' not like 'INQUIRY%' then
        return query select 'dispute', o #>> '{dispute,disputed_payment,payment_id}', o #>> '{dispute,id}', null::numeric, o #>> '{dispute,state}' = 'WON';
      end if;
    when 'razorpay' then
      o := coalesce(content #> '{payload,refund,entity}', content #> '{payload,dispute,entity}', content #> '{payload,payment,entity}');
      status := o ->> 'status';
      if event_type like 'refund.%' then
        return query select 'refund', o ->> 'payment_id', o ->> 'id', (o ->> 'amount')::numeric, status = 'failed';
      elsif event_type like 'payment.dispute.%' and (status = 'lost' or coalesce(o ->> 'phase', '') not in ('fraud', 'retrieval')) then
        return query select 'dispute', o ->> 'payment_id', o ->> 'id', null::numeric, status in ('won', 'closed');
      -- The end of a subscription can come with its last payment, and its handler may have to revoke.
      elsif status in ('authorized', 'captured') and event_type !~ '^subscription\.(completed|cancelled|halted|paused|pending)$' then
        return query select 'paid', o ->> 'id', null, (o ->> 'amount')::numeric, false;
      end if;
    when 'paystack' then
      if event_type = 'charge.success' then
        return query select 'paid', o ->> 'reference', null, (o ->> 'amount')::numeric, false;
      elsif event_type like 'refund.%' then
        -- A pending refund has no reference yet, so its amount stands for it until it ends.
        return query select 'refund', o ->> 'transaction_reference', 'pending ' || (o ->> 'amount'), (o ->> 'amount')::numeric, status in ('processed', 'failed')
          union all select 'refund', o ->> 'transaction_reference', o ->> 'refund_reference', (o ->> 'amount')::numeric, false where status = 'processed';
      elsif event_type like 'charge.dispute.%' then
        -- No resolution is known to mean that the money is kept, so an operator decides.
        return query select 'dispute', o #>> '{transaction,reference}', o ->> 'id', null::numeric, false;
      end if;
    when 'shopify' then
      -- Its amounts are decimals, in the buyer's currency.
      if event_type in ('orders/create', 'orders/paid') then
        return query select 'paid', content ->> 'id', null, coalesce(content #>> '{total_price_set,presentment_money,amount}', content ->> 'total_price')::numeric, false;
      elsif event_type = 'refunds/create' then
        return query select 'refund', content ->> 'order_id', t ->> 'id', (t ->> 'amount')::numeric, t ->> 'status' in ('failure', 'error')
          from jsonb_path_query(content, '$.transactions[*] ? (@.kind == "refund")') t;
      elsif event_type like 'disputes/%' and content ->> 'type' = 'chargeback' then
        return query select 'dispute', content ->> 'order_id', content ->> 'id', null::numeric, content ->> 'status' in ('won', 'prevented');
      end if;
    when 'gocardless' then
      -- Its events have no amounts, so a partial refund cannot be told from a full one.
      if event_type in ('payments.confirmed', 'payments.paid_out') then
        return query select 'paid', content #>> '{links,payment}', null, null::numeric, false;
      elsif event_type in ('payments.charged_back', 'payments.chargeback_cancelled') then
        return query select 'dispute', content #>> '{links,payment}', null, null::numeric, event_type like '%cancelled';
      end if;
    when 'revenuecat' then
      -- A store's refund is reported as a cancellation. It counts as whole and can be reversed, like a dispute.
      if event_type in ('INITIAL_PURCHASE', 'RENEWAL', 'NON_RENEWING_PURCHASE') then
        return query select 'paid', content #>> '{event,transaction_id}', null, null::numeric, false;
      elsif event_type = 'REFUND_REVERSED' or event_type = 'CANCELLATION' and content #>> '{event,cancel_reason}' = 'CUSTOMER_SUPPORT' then
        return query select 'dispute', content #>> '{event,transaction_id}', null, null::numeric, event_type = 'REFUND_REVERSED';
      end if;
    else
      return;
  end case;
exception when data_exception or program_limit_exceeded then
  return;
end $$;

-- End of the generated section.
