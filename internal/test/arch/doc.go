// Package arch checks the import rules of the project, each with its reason.
// docs/internals/architecture.md shows them as a diagram.
package arch
