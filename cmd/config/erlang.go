package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/internal/erlang"
)

// erlangOption is a parameter of an Erlang application, from advanced.config or from an argument such as "-rabbit heartbeat 30".
// Earlier releases ignored both sources, so an option that cannot be used causes a warning. The only error is in checkErlangVerification.
type erlangOption struct {
	app, name string
	value     any
	source    string // the file or variable
}

func (o erlangOption) String() string { return o.app + " " + o.name }

// erlangState records what the Erlang arguments and advanced.config have set.
type erlangState struct {
	commandLine          string // the Erlang arguments on the server's command line
	cookie, cookieSource string // from -setcookie
	verifyPeerSource     string // the file or variable whose ssl_options ask for client certificates
	changes              []erlangChange
}

// erlangChange is the assignment of an option to a setting.
type erlangChange struct {
	option erlangOption
	row    *Setting
	text   string

	oldText, oldSource, oldSetAs string
}

func (c *erlangChange) apply() error {
	c.oldText, c.oldSource, c.oldSetAs = c.row.Value.String(), c.row.source, c.row.setAs
	return c.row.set(c.text, c.option.source, c.option.String())
}

func (c *erlangChange) undo() error { return c.row.set(c.oldText, c.oldSource, c.oldSetAs) }

// sets reports whether a setting has its value from an option.
func (e *erlangState) sets(row *Setting) bool {
	return slices.ContainsFunc(e.changes, func(c erlangChange) bool { return c.row == row && row.setAs == c.option.String() })
}

// fromErlang applies advanced.config and then the Erlang arguments. As in RabbitMQ, both override rabbitmq.conf, and the last value wins.
func (s *Settings) fromErlang(from conf.Sources) {
	options := append(s.advancedOptions(from), s.argumentOptions(from)...)
	localUsers, noPassword := slices.Clone(s.Node.LoopbackUsers), slices.ContainsFunc(options, isUnusablePassword)
	for _, o := range options {
		if slices.Contains(runtimeApps, o.app) {
			continue
		}
		if noPassword && o.app == "rabbit" && (o.name == "default_user" || o.name == "loopback_users") {
			s.warn("%s: %s is ignored, because it would allow remote logins without the configured default_pass", o.source, o)
			continue
		}
		if verifiesPeers(o) {
			s.erlang.verifyPeerSource = o.source
		}
		convert := erlangConverter(o)
		if convert == nil {
			s.warn("%s: %s %s", o.source, o, s.erlangAdvice(o))
			continue
		}
		lines, err := convert(o.value)
		if err != nil {
			s.warn("%s: %s: %v", o.source, o, err)
		}
		s.applyErlangLines(o, lines, from)
	}
	for _, user := range localUsers {
		if !slices.Contains(s.Node.LoopbackUsers, user) {
			s.warn("%s: rabbit loopback_users lets the user %q log in from other hosts", s.row("loopback-users").source, user)
		}
	}
}

func verifiesPeers(o erlangOption) bool {
	list, _ := o.value.(erlang.List)
	return o.app == "rabbit" && o.name == "ssl_options" && slices.ContainsFunc(list, func(item any) bool {
		name, value, _ := erlang.Pair(item)
		text, _ := erlang.Text(value)
		return name == "verify" && text == "verify_peer"
	})
}

// isUnusablePassword reports whether o sets default_pass in a form that Warren cannot read, such as an encrypted value.
func isUnusablePassword(o erlangOption) bool {
	text, _ := erlang.Text(o.value)
	return o.app == "rabbit" && o.name == "default_pass" && text == ""
}

func (s *Settings) applyErlangLines(o erlangOption, lines []conf.Setting, from conf.Sources) {
	for _, row := range s.table {
		found := row.found(lines)
		if len(found) == 0 {
			continue
		}
		change := erlangChange{option: o, row: row, text: row.text(found)}
		if row.Flag == "definitions" {
			if files, err := find(change.text, from, "", "/*"); err != nil || len(files) == 0 {
				s.warn("%s: %s is ignored, because there is no file at %q", o.source, o, change.text)
				continue
			}
		}
		if err := change.apply(); err != nil {
			s.warn("%v; the value is ignored", err)
			continue
		}
		s.erlang.changes = append(s.erlang.changes, change)
	}
}

// dropUnusableErlangOptions undoes each option that would keep the node or a protocol from starting, such as a value out of range.
func (s *Settings) dropUnusableErlangOptions() {
	problems := func() error {
		enabled, disabled := s.Node.CheckPlugins()
		return errors.Join(s.Node.Check(), enabled, disabled)
	}
	changes := slices.DeleteFunc(slices.Clone(s.erlang.changes), func(c erlangChange) bool { return !s.erlang.sets(c.row) })
	if len(changes) == 0 || problems() == nil {
		return
	}
	var errs error
	for _, c := range slices.Backward(changes) {
		errs = errors.Join(errs, c.undo())
	}
	for _, c := range changes {
		before := fmt.Sprint(problems())
		errs = errors.Join(errs, c.apply())
		if after := problems(); after != nil && after.Error() != before {
			s.warn("%s: %s is ignored: %s", c.option.source, c.option, strings.ReplaceAll(after.Error(), "\n", "; "))
			errs = errors.Join(errs, c.undo())
		}
	}
	s.Node.Origins = s.origins()
	if errs != nil { // not expected, because every value has been accepted before
		s.warn("cannot restore a setting: %v", errs)
	}
}

// unlessOptional turns an error in the definitions into a warning if an option names the file.
func (s *Settings) unlessOptional(err error) error {
	if err == nil || !s.Node.DefinitionsOptional {
		return err
	}
	s.warn("%s: %v; the node starts without importing them", s.origins()["definitions"].Prefix(), err)
	return nil
}

// advancedOptions reads advanced.config beside the configuration files, or the file that RabbitMQ's variable names.
func (s *Settings) advancedOptions(from conf.Sources) (options []erlangOption) {
	var files []string
	for _, dir := range s.rabbitmqDirs() {
		files = append(files, filepath.Join(dir, "advanced.config"))
	}
	if named, _ := from.Environment("RABBITMQ_ADVANCED_CONFIG_FILE"); named != "" && s.files != "none" {
		files, _ = find(named, from, "", ".config") // the warning also covers an error
		if len(files) == 0 {
			s.warn("RABBITMQ_ADVANCED_CONFIG_FILE is ignored, because it names no file")
		}
	}
	for _, file := range files {
		text, err := from.Read(file)
		if err == nil {
			var some []erlangOption
			some, err = parseAdvanced(file, string(tlsfiles.DecodeText(text)))
			options = append(options, some...)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // as in RabbitMQ, the file is optional
			s.warn("%s is ignored: %v; correct it, or move its settings to a file in the rabbitmq.conf format", file, err)
		}
	}
	return options
}

// parseAdvanced returns all options of a file, or none.
func parseAdvanced(file, text string) (options []erlangOption, _ error) {
	if erlang.NewReader(text).End() == nil { // empty, or only comments
		return nil, nil
	}
	r := erlang.NewReader(text)
	term, err := r.Term()
	if err != nil || r.End() != nil { // the reader's error could quote a password
		return nil, fmt.Errorf("line %d has invalid or unsupported Erlang syntax", r.Line())
	}
	errForm := errors.New("it must have the form [{application, [{key, value}]}]")
	apps, ok := term.(erlang.List)
	if !ok {
		return nil, errForm
	}
	for _, entry := range apps {
		app, value, ok := erlang.Pair(entry)
		parameters, isList := value.(erlang.List)
		if !ok || !isList {
			return nil, errForm
		}
		for _, parameter := range parameters {
			name, value, ok := erlang.Pair(parameter)
			if !ok {
				return nil, errForm
			}
			options = append(options, erlangOption{app, name, value, file})
		}
	}
	return options, nil
}
