package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"reparto/internal/host/yamlfile"
	"reparto/internal/text/parse"
)

// Config implements the flags --config and --print-config. The file is YAML, and its
// keys are the names of the command's flags. The order of precedence is: flag,
// environment variable, file, default.
type Config struct {
	path   string
	print  bool
	empty  bool // the file holds no keys, and not {} either
	args   []string
	redact map[string]func(string) string
	files  map[string]FileReader
	settle func(context.Context) error // see Settle; may be nil

	overrides []override       // found by resolve
	hangups   <-chan os.Signal // receives each SIGHUP since Run began

	mu      sync.Mutex        // guards what follows while the command runs
	origins map[string]string // by flag name; missing: default
	values  map[string]string // the flags' values as they were set; the command may change its own
}

// The sources of a setting, in their order of precedence.
const (
	FromFlag        = "flag"
	FromEnvironment = "environment"
	FromFile        = "file"
	FromDefault     = "default"
)

// Setting is a flag with its value in force, without passwords, and the source of that:
// flag, environment, file or default.
type Setting struct{ Name, Value, Source string }

// Settings returns all settings of a running command that may be in the file. It may be
// called concurrently, and includes what a Reloader has changed.
func (c *Config) Settings(flags *pflag.FlagSet) (all []Setting) {
	c.mu.Lock()
	defer c.mu.Unlock()
	flags.VisitAll(func(f *pflag.Flag) {
		if inFile(f) {
			all = append(all, Setting{f.Name, c.shown(f.Name, c.values[f.Name]), c.Source(f.Name)})
		}
	})
	return all
}

// Source returns the source of a flag's value. Once the command runs, use Settings instead.
func (c *Config) Source(flag string) string { return cmp.Or(c.origins[flag], FromDefault) }

// Settle sets a function that runs after all sources are read: at the start, for --print-config, and at each reload.
// It is for a setting that depends on more than the order of precedence.
func (c *Config) Settle(settle func(context.Context) error) { c.settle = settle }

// SetDefault replaces the value of a flag, whose source is then FromDefault. Only the function of Settle may call it.
func (c *Config) SetDefault(flags *pflag.FlagSet, flag, value string) error {
	delete(c.origins, flag)
	return flags.Lookup(flag).Value.Set(value)
}

// Redact makes --print-config and the log of a reload show a flag's value as redact returns
// it, for values that may contain a password.
func (c *Config) Redact(flag string, redact func(value string) string) { c.redact[flag] = redact }

// FileReader checks a file and returns its content as it should be printed.
type FileReader func(ctx context.Context, path string) (text []byte, err error)

// Include makes --print-config show the file that a flag names, as a comment below the flag.
// If read fails, so does --print-config.
func (c *Config) Include(flag string, read FileReader) { c.files[flag] = read }

// included returns the comment for a flag; see Include.
func (c *Config) included(ctx context.Context, f *pflag.Flag) (comment string, err error) {
	read := c.files[f.Name]
	if read == nil || f.Value.String() == "" {
		return "", nil
	}
	text, err := read(ctx, f.Value.String())
	if err != nil {
		return "", fmt.Errorf("--%s: %w", f.Name, err)
	}
	if len(text) == 0 {
		return "", nil
	}
	return "#   " + strings.ReplaceAll(strings.TrimRight(string(text), "\n"), "\n", "\n#   "), nil
}

// shown returns a flag's value without its password.
func (c *Config) shown(flag, value string) string {
	if redact := c.redact[flag]; redact != nil {
		return redact(value)
	}
	return value
}

// AddConfigFlags adds --config and --print-config to a command. Run handles both before
// the command's RunE.
func AddConfigFlags(flags *pflag.FlagSet) *Config {
	c := &Config{origins: map[string]string{}, values: map[string]string{}, redact: map[string]func(string) string{}, files: map[string]FileReader{}}
	flags.Var(c, "config", "YAML file with the flags' names as keys; flags and environment variables override it")
	flags.BoolVar(&c.print, "print-config", false, "print the effective settings as YAML, with the source of each, and exit")
	return c
}

// String, Set and Type implement pflag.Value for --config.
func (c *Config) String() string { return c.path }

func (c *Config) Set(path string) error {
	c.path = path
	return nil
}

func (*Config) Type() string { return "FILE" }

// configOf returns a command's Config, or nil if it has none.
func configOf(flags *pflag.FlagSet) *Config {
	if f := flags.Lookup("config"); f != nil {
		c, _ := f.Value.(*Config)
		return c
	}
	return nil
}

// inFile reports whether a flag may be set in the file.
func inFile(f *pflag.Flag) bool {
	return fromEnv(f) && f.Name != "config"
}

// resolve sets the flags that args did not set, from the environment and then from the
// file. It reads the file with read. For a server, which is a command with --config, it returns the values that args
// have overridden. For a client, a flag that overrides a variable is normal.
func resolve(ctx context.Context, flags *pflag.FlagSet, read func(name string) ([]byte, error)) ([]override, error) {
	c := configOf(flags)
	if c == nil {
		return nil, applyEnv(flags)
	}
	c.overrides = overriddenVariables(flags)
	if err := c.resolve(ctx, flags, read); err != nil {
		return nil, err
	}
	return c.overrides, refuseLostProtection(flags, c.overrides)
}

func (c *Config) resolve(ctx context.Context, flags *pflag.FlagSet, read func(name string) ([]byte, error)) error {
	note := func(origin string) {
		flags.Visit(func(f *pflag.Flag) {
			if c.origins[f.Name] == "" {
				c.origins[f.Name] = origin
			}
		})
	}
	note(FromFlag)
	if err := applyEnv(flags); err != nil {
		return err
	}
	note(FromEnvironment)
	defer flags.VisitAll(func(f *pflag.Flag) { c.values[f.Name] = f.Value.String() })
	if c.path != "" {
		raw, err := read(c.path)
		if err != nil {
			return Exit(Usage, fmt.Errorf("--config: %w", err))
		}
		c.empty, err = c.applyFile(flags, raw)
		if err != nil {
			return Exit(Usage, err)
		}
		note(FromFile)
	}
	if c.settle == nil {
		return nil
	}
	return c.settle(ctx)
}

// applyFile sets the flags that were not given before from a file. It reports whether
// the file is empty.
func (c *Config) applyFile(flags *pflag.FlagSet, raw []byte) (empty bool, err error) {
	top, err := yamlfile.Parse(c.path, raw)
	if errors.Is(err, yamlfile.ErrEmpty) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	if top.IsNull() {
		return true, nil // nothing but comments
	}
	return false, c.applyKeys(flags, top)
}

// applyKeys sets the flags named by the keys of top.
func (c *Config) applyKeys(flags *pflag.FlagSet, top yamlfile.Node) error {
	pairs, err := top.Pairs()
	if err != nil {
		return err
	}
	for _, p := range pairs {
		key, value, name := p.Key, p.Value, p.Key.Value
		f := flags.Lookup(name)
		if f == nil || !inFile(f) {
			return key.Errorf("is an unknown key%s", nearest(flags, fmt.Sprintf("%.64s", name)))
		}
		values, err := valuesOf(f, value)
		if err != nil {
			return err
		}
		listed := value.IsList()
		if c.Source(name) == FromFlag {
			if same, _ := holds(f, values, listed); !same { // an invalid value differs too
				c.overrides = append(c.overrides, override{"--" + name, fmt.Sprintf("%s:%d", c.path, key.Line)})
			}
		}
		if f.Changed { // the command line or the environment takes precedence
			continue
		}
		if err := setAll(flags, f, values, listed); err != nil {
			return value.Wrap(err)
		}
	}
	return nil
}

// valuesOf returns a key's values in the form that the command line would have.
func valuesOf(f *pflag.Flag, n yamlfile.Node) (values []string, err error) {
	if _, takesPairs := f.Value.(*Pairs); takesPairs {
		return pairsOf(n)
	}
	items := []yamlfile.Node{n}
	if n.IsList() && repeatable(f) {
		items, _ = n.List() // n is a list
	}
	values = make([]string, len(items))
	for i, item := range items {
		if values[i], err = item.Scalar(); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// pairsOf returns the entries of a mapping as KEY=VALUE.
func pairsOf(n yamlfile.Node) (values []string, err error) {
	pairs, err := n.Pairs()
	if err != nil {
		return nil, err
	}
	for _, p := range pairs {
		value, err := p.Value.Scalar()
		if err != nil {
			return nil, err
		}
		values = append(values, p.Key.Value+"="+value)
	}
	return values, nil
}

// setAll sets a flag to the values, which replace its default. Unless they are
// listed, they are read as on the command line.
func setAll(flags *pflag.FlagSet, f *pflag.Flag, values []string, listed bool) error {
	if list, ok := f.Value.(pflag.SliceValue); ok && listed {
		f.Changed = true
		return list.Replace(values)
	}
	for _, v := range values {
		if err := setText(flags, f, v); err != nil {
			return fmt.Errorf("%.100q: %.300s", v, errors.Unwrap(err))
		}
	}
	f.Changed = true
	return nil
}

// nearest suggests a key with a similar name.
func nearest(flags *pflag.FlagSet, name string) string {
	var keys []string
	flags.VisitAll(func(f *pflag.Flag) {
		if inFile(f) {
			keys = append(keys, f.Name)
		}
	})
	return cmp.Or(parse.Suggestion(name, keys), "; the keys are the names of the flags, without dashes in front")
}

// write prints the settings in force, as a file that --config can read.
func (c *Config) write(ctx context.Context, w io.Writer, flags *pflag.FlagSet) (err error) {
	top := &yaml.Node{Kind: yaml.MappingNode}
	flags.VisitAll(func(f *pflag.Flag) {
		if !inFile(f) || err != nil {
			return
		}
		origin := c.Source(f.Name)
		key, value := &yaml.Node{Kind: yaml.ScalarNode, Value: f.Name}, nodeOf(f)
		if value.Kind == yaml.ScalarNode {
			value.Value = c.shown(f.Name, value.Value)
		}
		if value.Kind == yaml.ScalarNode {
			value.LineComment = origin
		} else {
			key.HeadComment = origin
		}
		key.FootComment, err = c.included(ctx, f)
		top.Content = append(top.Content, key, value)
	})
	if err != nil {
		return Exit(Usage, err)
	}
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	if err := e.Encode(top); err != nil {
		return err
	}
	return e.Close()
}

// nodeOf returns a flag's value as YAML.
func nodeOf(f *pflag.Flag) *yaml.Node {
	text := func(s string) *yaml.Node {
		n := &yaml.Node{}
		n.SetString(s)
		return n
	}
	switch v := f.Value.(type) {
	case pflag.SliceValue:
		n := &yaml.Node{Kind: yaml.SequenceNode}
		for _, s := range v.GetSlice() {
			n.Content = append(n.Content, text(s))
		}
		if len(n.Content) == 0 {
			n.Style = yaml.FlowStyle
		}
		return n
	case *Pairs:
		n := &yaml.Node{Kind: yaml.MappingNode}
		var keys []string
		for k := range *v {
			keys = append(keys, k)
		}
		slices.Sort(keys)
		for _, k := range keys {
			n.Content = append(n.Content, text(k), text((*v)[k]))
		}
		if len(n.Content) == 0 {
			n.Style = yaml.FlowStyle
		}
		return n
	}
	switch f.Value.Type() {
	case "bool", "int", "int64", "float64", "uint", "uint64":
		return &yaml.Node{Kind: yaml.ScalarNode, Value: f.Value.String()}
	}
	return text(f.Value.String())
}
