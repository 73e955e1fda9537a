// Package recipes runs the commands of the operators' pages that delete or save data, and checks their effects.
package recipes
