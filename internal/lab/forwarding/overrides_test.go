package forwarding

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"reparto/internal/server"
)

func TestMethodOverride_PassesOnAPostAndIsRefusedOtherwise(t *testing.T) {
	for _, name := range []string{"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override"} {
		t.Run(name, func(t *testing.T) {
			b := startBalancer(t, server.Options{})
			var requests atomic.Int32
			b.serve(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				fmt.Fprintf(w, "%s as <%s>", r.Method, r.Header.Get(name))
			})

			for _, method := range []string{"GET", "PUT", "PATCH", "OPTIONS"} {
				b.do(method, "/http/llm/orders/7", "", name+": DELETE").want(t, 400, "send a POST")
			}
			for _, method := range []string{"TRACE", "connect", "PUT, track"} {
				b.do("POST", "/http/llm/orders/7", "", name+": "+method).want(t, 400, "is not forwarded")
			}
			if n := requests.Load(); n > 0 {
				t.Errorf("the server has got %d refused requests", n)
			}
			b.do("POST", "/http/llm/orders/7", "", name+": DELETE").want(t, 200, "POST as <DELETE>")
			b.do("POST", "/http/llm/orders/7", "", name+": MERGE").want(t, 200, "POST as <MERGE>") // of OData
			b.do("PUT", "/http/llm/orders/7", "", name+": put").want(t, 200, "PUT as <put>")
			b.do("GET", "/http/llm/orders/7", "", name+": ").want(t, 200, "GET as <>")
		})
	}
}
