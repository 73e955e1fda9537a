package leaking

import (
	"fmt"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	m.Run()
	fmt.Println("a goroutine is left")
	os.Exit(1)
}

func TestPasses(*testing.T) {}
