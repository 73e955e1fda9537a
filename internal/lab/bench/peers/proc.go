package main

import (
	"path/filepath"
	"strconv"
	"strings"
)

// processorTime returns the microseconds that a process and its children have used.
func processorTime(pid string) (total float64) {
	const tick = 10_000
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, file := range files {
		line := firstLine(file)
		fields := strings.Fields(line[strings.LastIndexByte(line, ')')+1:]) // the name may contain spaces
		if len(fields) < 15 || fields[1] != pid && !strings.HasPrefix(line, pid+" ") {
			continue
		}
		for _, f := range fields[11:15] { // utime, stime, cutime, cstime
			ticks, _ := strconv.ParseFloat(f, 64)
			total += ticks * tick
		}
	}
	return total
}
