// Package manual checks the documentation: every link leads to a file and a heading, the README leads to every page,
// and the code of the guides does what they say, in each language. The commands of the README and the tutorial run in
// internal/lab/e2e.
package manual
