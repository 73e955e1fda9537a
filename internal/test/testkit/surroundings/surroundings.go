// Package surroundings gives tests, and the programs that they start, the same surroundings on every machine.
// Importing it is enough, and the package testkit does so. Before TestMain runs, it
//
//   - removes all variables of the environment but those in variables.go, and sets the locale and the time zone;
//   - replaces the home directory, so that no program reads the user's configuration;
//   - replaces a temporary directory whose path is long or needs quotes;
//   - resets the umask, ignored signals and the soft limit of open files.
//
// REPARTO_TEST_KEEP names further variables that stay as they are, separated by commas.
//
// If a test starts its own binary again, the child keeps the surroundings that the test gives it. Add to
// os.Environ() for such a child, since a variable marks it.
package surroundings

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	_ "reparto/internal/test/testkit/systempath" // tests run sh and other programs of the system
)

// readyVariable is set in a process whose surroundings are ready, and so in its children.
const readyVariable = "REPARTO_TEST_SURROUNDINGS"

func init() {
	if !testing.Testing() || startedByTest() {
		return
	}
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, "prepare the surroundings of the tests:", err)
		os.Exit(2)
	}
}

// startedByTest reports whether another test has started this process. Arguments without any flag of the package
// testing mean that the binary plays another program.
func startedByTest() bool {
	args := os.Args[1:]
	hasTestFlag := slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-test.") })
	return os.Getenv(readyVariable) != "" || len(args) > 0 && !hasTestFlag
}

func prepare() error {
	restartWithout(readAtStart)
	downloadModules()

	known := knownValues()
	if err := chooseHome(known); err != nil {
		return err
	}
	chooseTemporaryDirectory(known)
	if err := replaceVariables(known); err != nil {
		return err
	}
	return resetProcess()
}
