package cli

import (
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

const (
	maxShortHelp = 25 // flags; a command with more has a short --help, and --help-all
	// The lines of --help have as many columns as the terminal, within these limits.
	minHelpWidth, maxHelpWidth = 60, 100
)

// TerminalSize returns the columns and lines of the terminal that w is, or 0, 0 if it is
// none.
func TerminalSize(w io.Writer) (width, height int) {
	f, is := w.(*os.File)
	if !is {
		return 0, 0
	}
	width, height, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0, 0
	}
	return width, height
}

// widthAnnotation is the key of a root command's annotation with the columns of --help.
// While cobra makes the text, the command's output is a buffer.
const widthAnnotation = "help-width"

func annotateWidth(root *cobra.Command) {
	width, _ := TerminalSize(root.OutOrStdout())
	if width == 0 {
		width = maxHelpWidth
	}
	root.Annotations = map[string]string{widthAnnotation: strconv.Itoa(min(max(width, minHelpWidth), maxHelpWidth))}
}

func helpWidth(c *cobra.Command) int {
	width, err := strconv.Atoi(c.Root().Annotations[widthAnnotation])
	if err != nil {
		return maxHelpWidth
	}
	return width
}

// flagGroup is a heading of --help with its flags. A flag belongs to the first group that
// names it, in common or in more.
type flagGroup struct {
	title string
	// common and more are names of flags or patterns of them, as path.Match reads them. The
	// short --help of a command with many flags leaves out more.
	common, more []string
}

// flagGroups are the groups in the order of --help. Flags that none of them names are the
// command's own, and come first.
var flagGroups = []flagGroup{
	{"Ports", words("grpc http"), words("http-* rpc rpc-* pprof channelz bypass-scheduler ready-file local-health")},
	{"Store", words("store blobs"), words("default-store store-* checkpoints checkpoint-limit blobs-* blob-*")},
	{"Schedules", nil, words("schedules schedule-* max-schedule*")},
	{"Several balancers", nil, words("node cluster lease one-address shutdown-delay pg-connections migrate outbox link link-grace handover-after")},
	{
		"Tasks", words("run-at delay priority key timeout metadata max-attempts ttl retention drain-timeout default-timeout " +
			"backoff max-backoff default-retention failed-retention"),
		words("attempt-timeout unique unique-until-start expire-at backoff-* default-* max-timeout max-ttl max-retention max-lost* " +
			"claim-window worker-wait expiry-grace reconnect-window fit-wait submit-share priority-aging keep-outcomes heartbeat send-limit fail-fast idempotent " +
			"reorder-overloaded avoid-failing-workers"),
	},
	{"Limits", words("memory max-running rate burst key-max-running key-rate key-burst key-weight on-limit admit balance max-wait"), words("functions max-* principal-* address-* intake-limit stream-window window window-bytes")},
	{"Text protocol", words("legacy-clients legacy-workers"), words("legacy-* text-peers-for")},
	{"Output", words("output log log-level"), words("log-rate metrics-functions metrics-schedules")},
	{"Configuration", words("config print-config"), nil},
	// TLS flags belong to Connection if the command has --balancer, else to Security.
	{"Security", words("auth tls-cert tls-key insecure"), words("tls-*")},
	{"Connection", words("balancer tls tls-ca token-file connect-timeout"), words("tls-* insecure")},
	{"Help", words("help help-all version"), nil},
}

func words(s string) []string { return strings.Fields(s) }

func (g *flagGroup) names(flag string) (common, is bool) {
	match := func(pattern string) bool {
		ok, _ := path.Match(pattern, flag) // the patterns above are well-formed
		return ok
	}
	common = slices.ContainsFunc(g.common, match)
	return common, common || slices.ContainsFunc(g.more, match)
}

// helpAll is the value of --help-all, which turns on --help too.
type helpAll struct {
	flags *pflag.FlagSet
	on    bool
}

// String and the three below implement pflag.Value.
func (h *helpAll) String() string   { return "false" }
func (h *helpAll) Type() string     { return "bool" }
func (h *helpAll) IsBoolFlag() bool { return true }
func (h *helpAll) Set(string) error {
	h.on = true
	return h.flags.Set("help", "true")
}

// addHelpAll gives c the flag --help-all if it has more than maxShortHelp flags.
func addHelpAll(c *cobra.Command) {
	count := 0
	c.LocalFlags().VisitAll(func(*pflag.Flag) { count++ })
	if count > maxShortHelp {
		c.Flags().VarPF(&helpAll{flags: c.Flags()}, "help-all", "", "show all flags").NoOptDefVal = "true"
	}
}

// flagUsages describes c's flags in their groups, for --help and --help-all.
func flagUsages(c *cobra.Command) string {
	short := false
	if f := c.Flags().Lookup("help-all"); f != nil {
		all, is := f.Value.(*helpAll)
		short = is && !all.on
	}
	groups := make([]*pflag.FlagSet, 1+len(flagGroups)) // the first: the command's own
	for i := range groups {
		groups[i] = pflag.NewFlagSet("", pflag.ContinueOnError)
		groups[i].SortFlags = false
	}
	var more []*pflag.Flag
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if i, common := groupOf(c, f.Name); common {
			groups[i].AddFlag(plainSwitch(f))
		} else {
			more = append(more, f)
		}
	})
	if !short {
		for _, f := range more {
			i, _ := groupOf(c, f.Name)
			groups[i].AddFlag(plainSwitch(f))
		}
	}
	var b strings.Builder
	for i, flags := range groups {
		if !flags.HasAvailableFlags() {
			continue
		}
		title := "Flags"
		if i > 0 {
			title = flagGroups[i-1].title
		}
		b.WriteString(title + ":\n" + flags.FlagUsagesWrapped(helpWidth(c)) + "\n")
	}
	if short {
		b.WriteString("These are the most common flags; --help-all shows all.\n")
	}
	return strings.TrimRight(b.String(), "\n")
}

// plainSwitch returns a flag for the help. If it is a switch, pflag will not add "[=true|false]" to its name.
func plainSwitch(f *pflag.Flag) *pflag.Flag {
	if f.Value.Type() != "bool" {
		return f
	}
	plain := *f
	plain.Value = struct{ pflag.Value }{f.Value} // without the method IsBoolFlag
	return &plain
}

// groupOf returns the index of a flag's group, 0 for the command's own flags, and whether
// the short --help shows the flag.
func groupOf(c *cobra.Command, flag string) (group int, common bool) {
	dials := c.Flags().Lookup("balancer") != nil
	for i := range flagGroups {
		g := &flagGroups[i]
		if dials && (g.title == "Security" || flag == "functions") { // a worker's --functions is no limit
			continue
		}
		if common, is := g.names(flag); is {
			return i + 1, common
		}
	}
	return 0, true
}

func init() { cobra.AddTemplateFunc("flagUsages", flagUsages) } // cobra's table has no lock

// groupFlags makes the help of root and its subcommands show flags in groups.
func groupFlags(root *cobra.Command) {
	annotateWidth(root)
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(),
		"Flags:\n{{.LocalFlags.FlagUsages | trimTrailingWhitespaces}}", "{{flagUsages .}}", 1))
}
