"""The adapters for agents. .ci/frameworks installs what they need."""
