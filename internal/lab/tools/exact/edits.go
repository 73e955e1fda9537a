package main

import _ "embed"

// An edit is a search and replace in the source of Go's standard library. In the files that match the glob `files`, it
// replaces the regular expression `old` with `new`. There must be exactly `times` matches.
type edit struct {
	files    string
	times    int
	old, new string
}

// begins returns an edit that inserts a statement at the start of a function, on the line of the opening brace. Like
// all edits, it keeps the file's line numbers, so that stack traces match Go's original source.
func begins(file, function, statement string) edit {
	return edit{file, 1, `(?m)^func ` + function + `\(.*\{$`, "$0 " + statement + ";"}
}

var edits = []edit{
	// Let the seed decide the order in which goroutines run.
	begins("runtime/proc.go", "runqput", "if seededPut(gp) { return }"),
	begins("runtime/proc.go", "gosched_m", "if gp.isSeeded() { seeded.turn = 0; goyield_m(gp) }"),
	begins("runtime/synctest.go", `\(.*\) changegstatus`, "seededStatus(gp, newval)"),
	{"runtime/proc.go", 1, `(?m)^\t// global runq$`, "if gp := seededNext(); gp != nil { return gp, false, false }"},
	begins("runtime/sema.go", "internal_sync_nanotime", "if getg().isSeeded() { return seeded.bubble.now }"),

	// Let the seeded scheduler switch goroutines at operations on channels and mutexes.
	{"runtime/chan.go", 3, `(?m)^func (chansend|chanrecv|closechan)\(.*\{$`, "$0 seededPoint();"},
	begins("runtime/select.go", "selectgo", "seededPoint()"),
	begins("sync/mutex.go", `\(m \*Mutex\) Lock`, "seededPoint()"),

	// Derive the random choices of select, timers and math/rand from the seed.
	{"runtime/select.go", 1, `cheaprandn\(`, "seededChoice("},
	{"runtime/select.go", 1, `// lock all the channels involved in the select`, "seededSort(scases, pollorder, lockorder)"},
	{"runtime/time.go", 1, `cheaprand\(\)`, "seededChoice(1 << 31)"},
	{"math/rand/rand.go", 1, `(?m) runtime\.rand$`, " runtime.seededUserRand"},
	{"math/rand/v2/rand.go", 1, `(?m) runtime\.rand$`, " runtime.seededUserRand"},

	// Derive the iteration order of maps from the seed.
	begins("runtime/rand.go", "rand", "if getg().isSeeded() { return seededMapRand() }"),
	begins("runtime/rand.go", "maps_rand", "if !getg().isSeeded() { return 0 }"),
	{"internal/runtime/maps/runtime_alg.go", 2, `bootstrapRand\(\)`, "uint64(i+1) * 0x9e3779b97f4a7c15"},
	{"internal/runtime/maps/*.go", 12, `typ\.Hasher\(`, "seededHash(typ, "},
	{ // these call the hash functions directly
		"internal/runtime/maps/runtime_fast*.go", 18, `hash = memHash.*`,
		"k := key; hash = seededHash(typ, abi.NoEscape(unsafe.Pointer(&k)), m.seed)",
	},

	// Stop the garbage collector from emptying each sync.Pool. It runs at unpredictable times, so a pool's contents
	// would differ between two runs of the same seed.
	{"runtime/mgc.go", 1, `poolcleanup != nil`, "$0 && gomaxprocs > 1"},
}

//go:embed testdata/seeded.go
var seeded string

// additions maps a path to the content of each new file that this tool adds to Go's standard library at build time.
var additions = map[string]string{
	"runtime/seeded.go": seeded,
	"sync/seeded.go": `package sync
import _ "unsafe"
//go:linkname seededPoint runtime.seededPoint
func seededPoint()
`,
	"internal/runtime/maps/seeded.go": `package maps
import ("internal/abi"; "unsafe")
//go:linkname seededHash runtime.seededHash
func seededHash(*abi.MapType, unsafe.Pointer, uintptr) uintptr
`,
}

// hookFile and hook are the path and the content of a file that this tool adds to the simulation's tests at build time.
// The file can't be checked in, since it refers to runtime.SeedBubble, which only the patched runtime has.
const hookFile, hook = "internal/test/sim/seeded_test.go", `package sim
import "runtime"
func init() { seedBubble = runtime.SeedBubble }
`
