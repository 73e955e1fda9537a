package forwarding

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"reparto/internal/server"
	"reparto/worker"
)

func TestRedirect_BelowTheURL_ClientFollowsItWithItsBody(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.client.CheckRedirect = nil
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/items" {
			http.Redirect(w, r, "http://"+r.Host+"/v1/items/?a=1", http.StatusTemporaryRedirect)
		} else {
			echo(w, r)
		}
	})
	b.do("POST", "/http/llm/items", "lamp").want(t, 200, "POST /v1/items/?a=1 lamp.")
}

func TestRedirect_BesideTheURL_Is502ThatSaysWhy(t *testing.T) {
	b := startBalancer(t, server.Options{})
	s, _ := b.serve(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, r.URL.Query().Get("to")+"?signature=secret", http.StatusFound)
	})
	for address, path := range map[string]string{"/login": "/login", s.URL + "/v2": "/v2", "http://" + b.http + "/console/": "/console/"} {
		got := b.do("GET", "/http/llm/?to="+address, "")
		got.want(t, 502, `redirects to \"`+path+`\", which is not below the URL`)
		if strings.Contains(got.body, "secret") || strings.Contains(got.body, "127.0.0.1") {
			t.Errorf("the caller learns too much: %s", got.body)
		}
	}
}

func TestRedirect_OfAWorkerToTheConsole_Is502(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.offerAsServer(func(ctx context.Context, _ worker.Task) ([]byte, error) {
		_ = worker.Emit(ctx, []byte(`{"status":307,"headers":{"Location":["http://`+b.http+`/console/"]}}`))
		return nil, worker.Emit(ctx, nil)
	})
	b.do("POST", "/http/llm/", "").want(t, 502, "not below the URL")
}

func TestServer_EachRequest_KnowsItsPublicAddress(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Link", "<http://"+r.Host+`/v1/list?page=2>; rel="next"`)
		fmt.Fprint(w, r.Header["X-Forwarded-Proto"], r.Header["X-Forwarded-Host"], r.Header["X-Forwarded-Prefix"])
	})
	for sent, scheme := range map[string]string{"other": "http", "https": "https"} {
		got := b.do("GET", "/http/llm/list", "", "X-Forwarded-Proto: "+sent, "X-Forwarded-Host: forged.test", "X-Forwarded-Prefix: /forged")
		got.want(t, 200, "["+scheme+"] ["+b.http+"] [/http/llm]")
		if want := "<" + scheme + "://" + b.http + `/http/llm/list?page=2>; rel="next"`; got.header.Get("Link") != want {
			t.Errorf("the link is %s; want %s", got.header.Get("Link"), want)
		}
	}
}
