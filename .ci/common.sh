# Shared by .ci/run and .ci/setup: checks the basics, and says where programs are installed.

fail() { echo "$0: $*" >&2; exit 2; }

for program in node npm git; do
  command -v "$program" > /dev/null || fail "$program is not on PATH."
done
git rev-parse --git-dir > /dev/null 2>&1 || fail 'run it in a git clone, because the compatibility tests check out releases.'

# Under root, PostgreSQL runs as another user, who cannot read root's home. test/support/tools.ts has the same rule.
if [ "$EUID" = 0 ]; then tools=/opt/hookledger; else tools=$HOME/.cache/hookledger; fi
tools=${HOOKLEDGER_TOOLS:-$tools}
