package plugins

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/internal/atomicfile"
)

// Choices are stored in these files in the data directory. The files have the format of RabbitMQ's enabled_plugins.
const (
	enabledFile  = "enabled_plugins"
	disabledFile = "disabled_plugins"
)

// Choices are the plugins that an operator has enabled or disabled with rabbitmq-plugins. They include built-in and skipped plugins,
// because tools such as Ansible repeat a command until the list agrees with it.
type Choices struct {
	Enabled  []string
	Disabled []string // these stay off even if the configuration turns them on
}

// Change is one rabbitmq-plugins command.
type Change struct {
	Enable  []string `json:"enable"`
	Disable []string `json:"disable"`
	Replace bool     `json:"replace"` // disable every plugin that is not in Enable
}

// Status describes the plugins of a node.
type Status struct {
	Explicit []string          `json:"explicit"` // plugins enabled by name or by a listener setting
	Disabled []string          `json:"disabled"` // see Choices
	Running  []string          `json:"running"`  // optional plugins only
	Failures map[string]string `json:"failures"` // error for each enabled plugin that is not running
}

// Enabled returns the optional plugins that are enabled explicitly or as dependencies.
func (s Status) Enabled() []string { return WithDependencies(s.Explicit) }

// Listed returns the plugins that rabbitmq-plugins lists as enabled. A built-in plugin is listed until an operator disables it.
func (s Status) Listed() []string {
	return union(withNeeds(s.Explicit), Without(management.PluginNames(), s.Disabled))
}

// Warnings says where Listed differs from the code that runs.
func (s Status) Warnings() (list []string) {
	for _, p := range All() {
		if why := s.Failures[p.Name]; why != "" {
			list = append(list, "plugin "+p.Name+" could not start: "+why)
		} else if slices.Contains(s.Explicit, p.Name) && management.IsHarmlessPlugin(p.Name) {
			list = append(list, "plugin "+p.Name+" is not available: "+p.Description+"; it is listed as enabled, but no code runs for it")
		}
	}
	if off := Without(management.PluginNames(), s.Listed()); len(off) > 0 {
		text := "built-in plugins stay active, although they are listed as disabled: " + strings.Join(off, ", ")
		if slices.Contains(off, "rabbitmq_management") || slices.Contains(off, "rabbitmq_prometheus") {
			text += "; to close the management or Prometheus port, disable its listener in the configuration"
		}
		list = append(list, text)
	}
	return list
}

// Apply returns the choices after a change. Disabling a plugin also disables the plugins that need it.
func (c Choices) Apply(change Change) Choices {
	if change.Replace {
		c = Choices{Disabled: AllNames()}
	}
	off := WithDependents(change.Disable)
	return Choices{
		Enabled:  union(Without(c.Enabled, off), change.Enable),
		Disabled: Without(union(c.Disabled, among(off, AllNames())), change.Enable),
	}
}

// Explicit returns the explicitly enabled plugins: those from the configuration, adjusted by the operator's choices in c.
func (c Choices) Explicit(configured []string) []string {
	return union(c.Enabled, Without(configured, c.Disabled))
}

// Pruned returns c without the Disabled entries for optional plugins that the configuration does not enable. Such an entry has no effect
// now, but would keep the plugin off if the operator later enabled it in the configuration.
func (c Choices) Pruned(configured []string) Choices {
	c.Disabled = Without(c.Disabled, Without(Names(), configured))
	return c
}

// Equal reports whether two choices are the same.
func (c Choices) Equal(other Choices) bool {
	return slices.Equal(c.Enabled, other.Enabled) && slices.Equal(c.Disabled, other.Disabled)
}

// Load reads the choices from a data directory. On error, it also returns a partial result. If the list of
// disabled plugins is unreadable, all optional plugins are treated as disabled.
func Load(dir string) (Choices, error) {
	enabled, errEnabled := read(filepath.Join(dir, enabledFile))
	disabled, errDisabled := read(filepath.Join(dir, disabledFile))
	if errDisabled != nil {
		disabled = Names()
	}
	return Choices{enabled, disabled}, errors.Join(errEnabled, errDisabled)
}

// Save writes the choices to an existing data directory.
func (c Choices) Save(dir string) error {
	if err := write(filepath.Join(dir, disabledFile), c.Disabled); err != nil {
		return err
	}
	return write(filepath.Join(dir, enabledFile), c.Enabled)
}

func read(file string) ([]string, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	names, err := ParseFile(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return union(names), nil
}

// write replaces a file atomically. The file is world-readable, so that the node can read it even if root wrote it.
func write(file string, names []string) error {
	f, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".*")
	if err != nil {
		return err
	}
	if err := f.Chmod(0o644); err != nil {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return atomicfile.Replace(f, file, []byte("["+strings.Join(names, ",")+"].\n"))
}

// ParseFile returns the plugin names in an enabled_plugins file, which holds one Erlang list such as "[a,b].". It accepts the mistakes that
// have only one meaning: # comments, any quotes, missing or extra commas, and a missing period or pair of brackets. For anything else, it
// returns an error with the line number.
func ParseFile(file []byte) ([]string, error) {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(tlsfiles.DecodeText(file))), "\n")
	var list fileList
	for i, line := range lines {
		if err := list.readLine(i+1, comment.ReplaceAllString(line, "")); err != nil {
			return nil, fmt.Errorf("line %d: %w; write one list, such as [rabbitmq_mqtt,rabbitmq_stomp]. and start comments with %%", i+1, err)
		}
	}
	if list.openLine > 0 && !list.ended {
		return nil, fmt.Errorf("line %d: the list has no closing bracket; end it with \"].\"", list.openLine)
	}
	return list.names, nil
}

// fileList is the part of a plugin list that has been read.
type fileList struct {
	names    []string
	openLine int  // the line of the opening bracket, or 0
	ended    bool // by the closing bracket, or by a period if there are no brackets
}

func (l *fileList) readLine(number int, line string) error {
	if strings.Count(line, `'`)%2 != 0 || strings.Count(line, `"`)%2 != 0 {
		return errors.New("a quote is not closed")
	}
	for line != "" {
		r, size := utf8.DecodeRuneInString(line)
		switch {
		case unicode.IsSpace(r):
		case r == '.' && (l.ended || l.openLine == 0):
			l.ended = true
		case l.ended:
			return fmt.Errorf("unexpected %q after the end of the list", r)
		case r == '[' && l.openLine == 0 && len(l.names) == 0:
			l.openLine = number
		case r == ']' && l.openLine > 0:
			l.ended = true
		case r == ',' || r == '\'' || r == '"':
		case word.MatchString(line[:size]):
			name := word.FindString(line)
			l.names, size = append(l.names, name), len(name)
		default:
			return fmt.Errorf("unexpected %q", r)
		}
		line = line[size:]
	}
	return nil
}
