package client

import (
	"errors"
	"testing"
)

func TestFilter_EmptyCondition_IsRefusedBeforeAnyCall(t *testing.T) {
	c := New(nil)
	defer c.Close()
	wantRefusal := func(call string, f Filter, err error) {
		t.Helper()
		if e, is := errors.AsType[*Error](err); !is || e.Reason != "FILTER" {
			t.Errorf("%s with %+v: %v", call, f, err)
		}
	}
	empty := new("")
	for _, f := range []Filter{
		{Key: empty}, {Owner: empty}, {IDPrefix: empty}, {ParentID: empty}, {Metadata: map[string]string{}},
	} {
		f.Function = "export"
		_, err := c.CancelTasks(t.Context(), f, BulkOptions{})
		wantRefusal("CancelTasks", f, err)
		_, err = c.RetryTasks(t.Context(), f, BulkOptions{})
		wantRefusal("RetryTasks", f, err)
		_, err = c.DeleteTasks(t.Context(), f, BulkOptions{})
		wantRefusal("DeleteTasks", f, err)
		_, err = c.RescheduleTasks(t.Context(), f, NewTime{}, RescheduleOptions{})
		wantRefusal("RescheduleTasks", f, err)
	}
	_, _, err := c.ListPage(t.Context(), Filter{Key: empty}, PageOptions{})
	wantRefusal("ListPage", Filter{Key: empty}, err)
}
