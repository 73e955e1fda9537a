// Package browser tests the pages of the balancer in a real browser. It needs chromium, protoc,
// and axe-core and Connect for Web from npm:
//
//	apt-get install chromium protobuf-compiler libprotobuf-dev
//	(cd internal/test/browser/testdata && npm ci)
//	cd internal/test/browser && go test ./...
//
// With -timeout 20m -rewrite the tests also take the screenshots in docs/operate/console, after five minutes of
// tasks for the charts.
package browser
