package argument

import (
	"runtime/debug"
	"strings"
	"sync"
)

var thisProgram = sync.OnceValue(func() *debug.BuildInfo {
	info, isKnown := debug.ReadBuildInfo()
	if !isKnown {
		return &debug.BuildInfo{}
	}
	return info
})

// isOwn reports whether a package belongs to the program's own module.
func isOwn(pkg string) bool { return isOwnIn(thisProgram(), pkg) }

// isOwnIn is isOwn for any build. The other modules of a workspace count as the program's own too.
func isOwnIn(build *debug.BuildInfo, pkg string) bool {
	pkg = strings.TrimSuffix(pkg, "_test")
	isInside := func(module string) bool { return pkg == module || strings.HasPrefix(pkg, module+"/") }
	own, longest := pkg == "main", ""
	if isInside(build.Main.Path) {
		own, longest = true, build.Main.Path
	}
	for _, module := range build.Deps {
		if isInside(module.Path) && len(module.Path) > len(longest) {
			own, longest = module.Version == "(devel)", module.Path
		}
	}
	return own
}
