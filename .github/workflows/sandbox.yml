# Runs `npm run sandbox`, and keeps the recording as an artifact. It fails if a scenario ends wrongly, or if Stripe
# contradicts docs/reference/stripe-questions.md. It passes actionlint, but has not run on GitHub yet. To set it up:
#
# 1. Create a Stripe sandbox for it, without webhook endpoints, and turn on SEPA Direct Debit there.
# 2. Save its secret key as the repository secret HOOKLEDGER_SANDBOX_KEY. Without that, the run says that it was skipped.
name: Sandbox

on:
  schedule:
    - cron: '17 5 * * 1'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: sandbox

jobs:
  rehearse:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    env:
      # A condition cannot read a secret, and the install must not see the key.
      HAS_KEY: ${{ secrets.HOOKLEDGER_SANDBOX_KEY != '' }}
    steps:
      - if: env.HAS_KEY != 'true'
        run: echo "Skipped, because the secret HOOKLEDGER_SANDBOX_KEY is not set. Nothing was checked." | tee "$GITHUB_STEP_SUMMARY"
      - if: env.HAS_KEY == 'true'
        uses: actions/checkout@v6
        with:
          persist-credentials: false
      - if: env.HAS_KEY == 'true'
        uses: actions/setup-node@v6
        with:
          node-version: 26
      - if: env.HAS_KEY == 'true'
        run: npm ci
      - if: env.HAS_KEY == 'true'
        run: npm run sandbox -- --record recording.json
        env:
          HOOKLEDGER_SANDBOX_KEY: ${{ secrets.HOOKLEDGER_SANDBOX_KEY }}
      - name: Fail if an answer contradicts the table of questions
        if: env.HAS_KEY == 'true'
        run: npm run hookledger -- rehearse --replay recording.json
      - if: always() && env.HAS_KEY == 'true'
        uses: actions/upload-artifact@v7
        with:
          name: recording
          path: recording.json
