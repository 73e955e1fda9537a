// Package browser tests the pages of the balancer in a real browser. It needs chromium, protoc,
// and axe-core and Connect for Web from npm:
//
//	apt-get install chromium protobuf-compiler libprotobuf-dev
//	(cd internal/lab/browser/testdata && npm ci)
//	go test -C internal/lab ./browser
//
// With -rewrite -timeout 20m the tests also take the screenshots in docs/operate/console, after ten minutes of
// tasks for the charts.
package browser
