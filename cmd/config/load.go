package config

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/internal/cmdline"
	"github.com/warrenmq/warren/internal/xslices"
)

// Load reads the files, the environment and the flags, and then derives the dependent values. It joins all errors. The node name and data
// directory are set even on error, because warrenctl needs them and may lack access to the server's secret files.
func (s *Settings) Load(from conf.Sources) error {
	if s.files == "" || !s.changed("config") {
		s.files, _ = from.Environment("WARREN_CONFIG")
	}
	s.Files, _ = configFiles(s.files, from) // to find rabbitmq-env.conf; readFiles reports the error
	file, used := s.readEnvFile(from), map[string]bool{"RABBITMQ_CONF_ENV_FILE": s.files != "none"}
	defer s.warnOfUnusedVariables(from, used)
	defer s.warnOfUnusedAssignments(file, used)
	if len(file.variables) > 0 || usesBitnami(from) {
		from = s.loadPlain(from)
		s.dropUnsafeVariables(file, from)
	}
	err := s.load(recordLookups(file.over(from), used))
	s.Files = append(slices.DeleteFunc(s.Files, isErlangFile), s.erlang.files...)
	return errors.Join(s.refusals.settle(s), err, file.checkFailure(s.Node.DataDir))
}

func (s *Settings) load(from conf.Sources) error {
	given := make(map[string]string) // save the flag values, to reapply them after files and variables are loaded
	if s.flags != nil {
		s.flags.Visit(func(f *pflag.Flag) { given[f.Name] = f.Value.String() })
		for _, name := range cmdline.Overridden(s.flags) {
			s.warn("--%s was given more than once, and only the last value applies; separate the items of a list with commas", name)
		}
	}
	lines, err := s.readFiles(from)
	overlay, errErlang := s.readErlang(from)
	s.erlang.beneath = slices.Clone(lines)
	decoder, rest := s.rows()
	lines = overlay.over(lines, overlay.decoder)
	err = errors.Join(err, errErlang, decoder.apply(lines), decoder.fromVariables(from), decoder.fromFlags(given, from))
	lines, errTLS := s.withTLSVariables(overlay.over(lines, overlay.others), from)
	err = errors.Join(err, errTLS, s.fromFiles(rest, lines), s.erlang.applyTuning())
	err = errors.Join(err, s.fromRabbitMQsVariables(from), s.fromRabbitMQsPlugins(from), rest.fromVariables(from), rest.fromFlags(given, from))
	if err := errors.Join(err, s.fromBitnami(from), s.completePlugins(), s.locate(from), s.joinAsBitnami(from)); err != nil {
		return err
	}
	s.completeClientCerts(lines)
	s.completeWildcards(lines)
	s.warnOfOptionalClientCerts(lines)
	s.joins()
	s.checkDefinitionSources(lines)
	s.table.warnOfDisplaced(lines, s.warn)
	s.useErlangNames()
	s.Node.Origins = s.origins()
	return errors.Join(s.erlang.limitVersions(s.table), s.checkDiscovery(), s.complete(from), s.Node.ValidateObjectStore()) // before a URL with credentials can be shown
}

// imageDefaults is the path of a container image's default settings. Every other configuration file overrides them.
const imageDefaults = "/usr/share/warren/defaults.conf"

// readFiles finds the configuration files and returns their effective lines.
func (s *Settings) readFiles(from conf.Sources) (lines []conf.Setting, err error) {
	if v, ok := from.Environment("WARREN_LENIENT_CONFIG"); ok && !s.changed("lenient-config") {
		s.lenient = v == "true" || v == "1"
	}
	if s.Files, err = configFiles(s.files, from); err != nil {
		return nil, err
	}
	if err := s.warnOfUnread(from); err != nil {
		return nil, err
	}
	brought, errBrought := from.Glob(imageDefaults)
	s.data.inImage = len(brought) > 0
	lines, err = conf.Merge(slices.DeleteFunc(append(brought, s.Files...), isErlangFile), from)
	return lines, errors.Join(err, errBrought)
}

// fromFiles applies the lines of the configuration files to the settings in rows.
func (s *Settings) fromFiles(rows table, lines []conf.Setting) error {
	settings, err := s.fromLines(rows, s.fromPluginLines(rows, lines))
	s.discovery = discovery(settings)
	return err
}

// fromLines applies configuration lines to the settings in rows, and reports each ignored key. It returns the usable lines, decrypted.
func (s *Settings) fromLines(rows table, lines []conf.Setting) ([]conf.Setting, error) {
	settings, err := s.decrypt(lines)
	entries := xslices.Map(settings, entryOf)
	settings = linesOf(s.withoutUnsupported(entries))
	errs := []error{err}
	for _, line := range settings {
		errs = append(errs, s.checkKey(line))
	}
	return settings, errors.Join(append(errs, rows.apply(settings))...)
}

func (s *Settings) warn(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}

// apply assigns the values of configuration lines to the matching settings.
func (t table) apply(settings []conf.Setting) error {
	var errs []error
	for _, row := range t {
		found := row.found(settings)
		if len(found) == 0 {
			continue
		}
		errs = append(errs, row.set(row.text(found), found[0].Place(), found[0].Key))
	}
	return errors.Join(errs...)
}

// warnOfDisplaced names each key whose value no setting depends on, because another key takes precedence.
func (t table) warnOfDisplaced(lines []conf.Setting, warn func(string, ...any)) {
	used := make(map[conf.Setting]bool)
	for _, row := range t {
		found := row.found(lines)
		effective := xslices.Filter(row.patterns(), func(pattern string) bool {
			return len(found) < 2 || row.text(withValue(found, pattern, "true")) != row.text(withValue(found, pattern, "false"))
		})
		applies := func(line conf.Setting) bool {
			return slices.ContainsFunc(effective, func(pattern string) bool { return conf.Matches(pattern, line.Key) })
		}
		winner := xslices.Find(found, applies)
		for _, line := range found { // checkDefinitionSources reports the sources of definitions
			used[line] = used[line] || applies(line) || line.Value == winner.Value || row.Flag == "definitions"
		}
	}
	for _, line := range lines {
		if isUsed, isRead := used[line]; isRead && !isUsed && line.File != imageDefaults {
			warn("%s: the value of %s is ignored, because another key for that setting takes precedence; see warren config show", line.Place(), line.Key)
		}
	}
}

// withValue returns a copy of the lines in which the keys that match the pattern have another value.
func withValue(lines []conf.Setting, pattern, value string) []conf.Setting {
	return xslices.Map(lines, func(line conf.Setting) conf.Setting {
		if conf.Matches(pattern, line.Key) {
			line.Value = value
		}
		return line
	})
}

// text returns the setting's unparsed value, built from the configuration lines that match its keys.
func (s *Setting) text(found []conf.Setting) string {
	if s.Read != nil {
		return s.Read(found)
	}
	return found[0].Value
}

// set assigns a value and records its source. An error never quotes a secret.
func (s *Setting) set(text, source, name string) error {
	err := s.Value.Set(text)
	if err == nil {
		s.source, s.setAs = source, name
		return nil
	}
	err = s.withoutSecret(err)
	if source == name {
		return fmt.Errorf("%s: %w", name, err)
	}
	return fmt.Errorf("%s: %s: %w", source, name, err)
}

// withoutSecret replaces an error of the setting's parser if it could quote a secret.
func (s *Setting) withoutSecret(err error) error {
	if s.concealed() {
		return errors.New("invalid value (not shown because it is secret)")
	}
	return err
}

func (s *Settings) fromRabbitMQsVariables(from conf.Sources) error {
	settings, err := s.fromRabbitMQ(from)
	return errors.Join(err, s.table.apply(settings))
}

// fromVariables reads the WARREN_* variables. If a setting can come from a file, it also reads the WARREN_*_FILE variant.
func (t table) fromVariables(from conf.Sources) error {
	var errs []error
	for _, row := range t {
		for _, flag := range row.flags() {
			errs = append(errs, row.fromVariable(variableOf(flag), from))
		}
	}
	return errors.Join(errs...)
}

func (s *Setting) fromVariable(name string, from conf.Sources) (err error) {
	text, ok := from.Environment(name)
	if s.mayBeInFile() && text == "" {
		text, name, err = variable(name, s.Key(), from)
		ok = err == nil && name != ""
	}
	if !ok {
		return err
	}
	return s.set(text, name, name)
}

func (s *Settings) changed(flag string) bool { return s.flags != nil && s.flags.Changed(flag) }

// fromFlags applies the flags again, so that they override files and variables.
func (t table) fromFlags(given map[string]string, from conf.Sources) error {
	var errs []error
	for _, row := range t {
		for _, flag := range row.flags() {
			errs = append(errs, row.fromFlag(flag, given, from))
		}
	}
	return errors.Join(errs...)
}

func (s *Setting) fromFlag(flag string, given map[string]string, from conf.Sources) error {
	if text, ok := given[flag]; ok {
		return s.set(text, "--"+flag, "--"+flag)
	}
	file, ok := given[flag+"-file"]
	if !ok || !s.mayBeInFile() {
		return nil
	}
	name := "--" + flag + "-file"
	text, err := from.Read(file)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return s.set(strings.TrimSpace(conf.ValueInFile(s.Key(), text)), name, name)
}

// OfLocalServer returns the settings that `warren server` has on this machine, for the command-line tools. In a container, they include
// the flags of the container's server. The name, the data directory and the plugins are set even if other settings are invalid or
// unreadable, so errors are left to the server.
func OfLocalServer(from conf.Sources) *Settings {
	s := New()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	s.Flags(flags)
	_ = flags.Parse(ServerFlags(containerFlags(from)))
	_ = s.Load(from)
	return s
}

// containerFlags returns the server's flags if the server is the command of this container. An init program may precede it.
func containerFlags(from conf.Sources) []string {
	if _, err := from.Read(imageDefaults); err != nil {
		return nil
	}
	command, err := from.Read("/proc/1/cmdline")
	if err != nil {
		return nil
	}
	args := strings.Split(strings.TrimSuffix(string(command), "\x00"), "\x00")
	for i, arg := range args {
		rest := args[i+1:]
		flagsOnly := filepath.Base(arg) == "docker-entrypoint.sh" && len(rest) > 0 && strings.HasPrefix(rest[0], "-") // the script then runs the server
		if flagsOnly || arg == "server" || filepath.Base(arg) == "rabbitmq-server" {
			return rest
		}
	}
	return nil
}

// Digest returns a value that changes with the effective settings and with the content of local definitions files.
// Comments and the order of lines do not affect it. Call it after Check.
func (s *Settings) Digest() string {
	h := sha256.New()
	for _, row := range s.table {
		fmt.Fprintf(h, "%q\n", row.Value.String())
	}
	fmt.Fprintf(h, "%q\n", withoutLineNumbers(fmt.Sprint(s.Node.Protocols.Invalid, s.pluginErrors)))
	if s.definitions != "" && !isURL(s.definitions) {
		files, _, err := localDefinitions(s.definitions, s.definitionsFrom)
		fmt.Fprintln(h, err)
		for _, file := range files {
			fmt.Fprintf(h, "%x\n", sha256.Sum256(file.Text))
		}
	}
	return string(h.Sum(nil))
}

// PluginErrorsSince returns the errors of CheckPlugins that the earlier settings do not have.
func (s *Settings) PluginErrorsSince(earlier *Settings) (added error) {
	problems := func(s *Settings) []string {
		enabled, _ := s.Node.CheckPlugins()
		if err := errors.Join(s.pluginErrors, enabled); err != nil {
			return strings.Split(err.Error(), "\n")
		}
		return nil
	}
	known := problems(earlier)
	for _, problem := range problems(s) {
		if !slices.ContainsFunc(known, func(old string) bool { return withoutLineNumbers(old) == withoutLineNumbers(problem) }) {
			added = errors.Join(added, errors.New(problem))
		}
	}
	return added
}

var lineNumber = regexp.MustCompile(`:\d+[:)]`)

func withoutLineNumbers(text string) string { return lineNumber.ReplaceAllString(text, "") }
