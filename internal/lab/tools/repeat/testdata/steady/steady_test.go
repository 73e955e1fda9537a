package steady

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"testing"
)

// note appends a line about this run to the file that the tool's test reads.
func note(name string) {
	file, err := os.OpenFile(os.Getenv("REPARTO_TEST_RUNS"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	fmt.Fprintln(file, name, runtime.GOMAXPROCS(0), flag.Lookup("test.shuffle").Value)
}

func TestQuick(*testing.T) { note("quick") }

func TestLong(t *testing.T) {
	if flag.Lookup("test.run").Value.String() == "" {
		t.Skip("only -run selects this test")
	}
	note("long")
}

func Example() {
	note("example")
	// Output:
}
