# .ci/previous edits the last release's tests with this script: it applies the upgrade steps without which many tests
# would fail for one cause. Empty it at a release.

# Django's backend demands two choices.
s/^( +OPTIONS = \{)("defaults": \{"backoff")/\1"namespace": "", "enqueue_on_commit": False, \2/
s/dict\(ENTRY, OPTIONS=\{options\}\)/dict(ENTRY, OPTIONS=dict(namespace='', enqueue_on_commit=False) | {options})/

# The conditions of Go's filters are pointers, and Watch is asked for all tasks.
s/(Filter\{(IDPrefix|ParentID): )("[a-z]+")/\1new(\3)/
s/Watched\{(After: [0-9]+)?\}/Watched{All: true, \1}/
