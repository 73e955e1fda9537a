// Package history measures what a long history costs: its listings, its indexes and its deletion.
//
//	go test -C internal/lab ./bench/history -run '^$' -bench . -benchtime 20x [-n 200000]
//
// cpu-µs is the processor time of the benchmark and of PostgreSQL's sessions. It needs Linux.
package history
