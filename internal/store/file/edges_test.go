package file

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestOpen_Format6_GetsItsEdgesInTheBackground(t *testing.T) {
	o := Options{FS: vfs.NewMem()}
	s := openIn(t, o)
	var many []string
	for i := range 2 * indexStep {
		many = append(many, fmt.Sprint("d", i))
	}
	storetest.Write(t, s, storetest.Dependent("wide", task.Cancelled, many...), storetest.Dependent("x", task.Scheduled, "d1"))
	db := s.current.Load().db
	if err := errors.Join(db.DeleteRange([]byte(edgePrefix), after(edgePrefix), pebble.NoSync), db.Set([]byte(versionKey), []byte{6}, pebble.NoSync), db.Flush(), s.Close()); err != nil {
		t.Fatal(err)
	}
	s = openIn(t, o)
	testkit.Eventually(t, "all dependencies are indexed", s.current.Load().linked.Load)
	storetest.WantEdges(t, s, []string{"d1", "d3999"}, "d1 wide", "d1 x", "d3999 wide")
}
