package rabbitmqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

const (
	defaultConfigFile = ".rabbitmqadmin.conf" // in the home directory
	defaultSection    = "default"
	sharedSection     = "DEFAULT" // all other sections inherit its settings
)

// setting is one line of the configuration file.
type setting struct {
	line       int
	key, value string
	raw        string // the value before %% is replaced
}

// readConfig calls apply for each setting in the selected section of the configuration file.
func (o *options) readConfig(apply func(setting) error) error {
	file := o.configFile
	if home := cmp.Or(os.Getenv("USERPROFILE"), os.Getenv("HOME")); file == "" && home != "" {
		file = filepath.Join(home, defaultConfigFile)
	}
	text, err := tlsfiles.ReadText(file)
	absent := errors.Is(err, fs.ErrNotExist)
	if errors.Is(err, fs.ErrPermission) { // in a container, HOME often belongs to another user
		_, statErr := os.Stat(file)
		absent = statErr != nil
	}
	if err != nil && (!absent || o.configFile != "") {
		return usagef("Could not read config file '%s': %v", file, errors.Unwrap(err))
	}
	sections, err := parseConfig(string(text))
	if err != nil {
		return usagef("config file '%s', %v", file, err)
	}
	own, found := sections[o.section]
	if !found && o.section != defaultSection {
		return usagef("Could not read section '%s' in config file '%s'", o.section, file)
	}
	for _, s := range slices.Concat(sections[sharedSection], own) {
		if err := apply(s); err != nil {
			return usagef("config file '%s', line %d: %v", file, s.line, err)
		}
	}
	return nil
}

// parseConfig reads an INI file as Python does: a comment takes a whole line, and %% stands for %. Errors never quote a line, because it
// may hold a password.
func parseConfig(text string) (map[string][]setting, error) {
	sections, section := map[string][]setting{}, ""
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		line = strings.TrimSpace(line)
		separator := strings.IndexAny(line, "=:")
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '[' && strings.Index(line, "]") > 1:
			section = line[1:strings.Index(line, "]")]
			sections[section] = slices.Clip(sections[section]) // an empty section exists, too
		case section == "" || separator <= 0:
			return nil, fmt.Errorf("line %d: expected a section such as [default], or key = value inside a section", i+1)
		default:
			key, value := strings.ToLower(strings.TrimSpace(line[:separator])), strings.TrimSpace(line[separator+1:])
			sections[section] = append(sections[section], setting{i + 1, key, strings.ReplaceAll(value, "%%", "%"), value})
		}
	}
	return sections, nil
}

// apply sets the option that a key names. Most keys are the option's name with underscores.
func (o *options) apply(f *pflag.FlagSet, s setting) error {
	name, value := strings.ReplaceAll(s.key, "_", "-"), s.value
	switch {
	case name != "password" && value == "":
		return nil
	case name != "password" && value[0] == '"':
		return fmt.Errorf("the value of %s is quoted, as in the TOML file of version 2; remove the quotes, or use the syntax of version 2", s.key)
	case name != "password" && strings.Contains(value, " #"):
		return fmt.Errorf("the value of %s contains a comment; move the comment to a line of its own", s.key)
	case name == "declare-vhost":
		o.declareVHost = value
		return nil
	case name == "hostname":
		name = "host"
	case name == "verbose":
		verbose, err := strconv.ParseBool(value)
		if err != nil {
			return errors.New("verbose must be True or False")
		}
		name, value = "quiet", strconv.FormatBool(!verbose)
	}
	flag := f.Lookup(name)
	if flag == nil || flag.Name != name || slices.Contains([]string{"config", "node", "help", "version"}, name) {
		return fmt.Errorf("unknown key %s; run %s help for the keys", s.key, Name)
	}
	if flag.Changed {
		return nil
	}
	if err := flag.Value.Set(value); err != nil {
		return fmt.Errorf("invalid value %q for %s; expected %s", value, s.key, flag.Value.Type())
	}
	return nil
}
