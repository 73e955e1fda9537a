// Package heap determines how much memory the process may use, and derives the
// balancer's byte limits from it.
package heap

import (
	"bufio"
	"bytes"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// Available returns how many bytes of memory the process may use: the lowest limit of its
// control group and that group's parents, or the machine's memory if that is less. source
// names which of the two applies. The result is 0 if neither can be read, as on systems
// other than Linux. root is the machine's root file system, os.DirFS("/").
func Available(root fs.FS) (bytes int, source string) {
	machine := machineBytes(root)
	if limit := groupLimit(root); limit > 0 && (machine == 0 || limit < machine) {
		return limit, "cgroup"
	}
	if machine == 0 {
		return 0, "unknown"
	}
	return machine, "machine"
}

// machineBytes reads the total memory from /proc/meminfo, which is in KiB.
func machineBytes(root fs.FS) int {
	for _, line := range lines(root, "proc/meminfo") {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "MemTotal:" {
			n, _ := strconv.Atoi(f[1])
			return n << 10
		}
	}
	return 0
}

// groupLimit returns the lowest memory limit of the process's control groups; 0 means
// none. A machine may use both versions of control groups at once.
func groupLimit(root fs.FS) (least int) {
	groups := map[string]string{} // by controller; "" is the group of version 2
	for _, line := range lines(root, "proc/self/cgroup") {
		if f := strings.SplitN(line, ":", 3); len(f) == 3 {
			for controller := range strings.SplitSeq(f[1], ",") {
				groups[controller] = f[2]
			}
		}
	}
	for _, line := range lines(root, "proc/self/mountinfo") {
		// 36 35 98:0 /root /mount/point options [more] - type source options
		mount, super, _ := strings.Cut(line, " - ")
		m, s := strings.Fields(mount), strings.Fields(super)
		if len(m) < 5 || len(s) < 3 {
			continue
		}
		group, file := "", ""
		switch {
		case s[0] == "cgroup2":
			group, file = groups[""], "memory.max"
		case s[0] == "cgroup" && strings.Contains(","+s[2]+",", ",memory,"):
			group, file = groups["memory"], "memory.limit_in_bytes"
		default:
			continue
		}
		if limit := leastLimit(root, m[4], below(group, m[3]), file); limit > 0 && (least == 0 || limit < least) {
			least = limit
		}
	}
	return least
}

// below returns a group's path relative to a mount that shows only the groups below top.
// In a container, the path may be the host's while the mount shows only the container's
// own group; then below returns "/".
func below(group, top string) string {
	if top == "/" {
		return group
	}
	if rest, ok := strings.CutPrefix(group, top); ok && (rest == "" || rest[0] == '/') {
		return rest
	}
	return "/"
}

// leastLimit returns the lowest limit of a group and its parents, up to the mount.
func leastLimit(root fs.FS, mount, group, file string) (least int) {
	for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
		for _, line := range lines(root, path.Join(mount, dir, file)[1:]) {
			// "max" means no limit, as does a number above all memory in version 1.
			if n, err := strconv.Atoi(line); err == nil && n > 0 && (least == 0 || n < least) {
				least = n
			}
		}
		if dir == "/" {
			return least
		}
	}
}

// lines returns the lines of a file; none if it cannot be read.
func lines(root fs.FS, name string) (all []string) {
	raw, err := fs.ReadFile(root, name)
	if err != nil {
		return nil
	}
	for s := bufio.NewScanner(bytes.NewReader(raw)); s.Scan(); {
		all = append(all, s.Text())
	}
	return all
}
