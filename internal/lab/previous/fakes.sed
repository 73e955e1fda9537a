# .ci/previous edits the last release's tests with this script: it applies the upgrade steps without which many tests
# would fail for one cause. Empty it at a release.
