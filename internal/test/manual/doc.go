// Package manual checks the documentation: every link leads to a file and a heading, and
// the README leads to every page. The commands of the README and the tutorial run in
// internal/test/e2e.
package manual
