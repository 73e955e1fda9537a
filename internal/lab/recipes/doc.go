// Package recipes tests the commands in the operator's manual that delete or back up data: it runs them, and checks
// their effects.
package recipes
