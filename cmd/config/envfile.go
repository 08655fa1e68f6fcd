package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/cmd/config/internal/shell"
	"github.com/warrenmq/warren/internal/xslices"
)

// envFile holds the assignments of rabbitmq-env.conf.
type envFile struct {
	variables map[string]conf.Setting // by the name of the equivalent environment variable
	expanded  map[string]bool         // the names that other lines refer to
	partial   bool                    // some lines were skipped
	failure   error                   // why the file or the host name could not be read; an earlier start may have read it
}

// checkFailure refuses to start a node without data after a failure, because the missing values may be its name and its data directory.
func (f envFile) checkFailure(dataDir string) error {
	if f.failure == nil {
		return nil
	}
	if has, err := hasWarrenData(dataDir); has || err != nil { // Check reports an unusable directory
		return nil
	}
	return fmt.Errorf("cannot evaluate rabbitmq-env.conf, so this node could start empty in %s although its data is elsewhere: %w", dataDir, f.failure)
}

// readEnvFile finds and evaluates rabbitmq-env.conf. What it cannot evaluate causes only a warning, unless it can restrict access.
func (s *Settings) readEnvFile(from conf.Sources) envFile {
	named, _ := from.Environment("RABBITMQ_CONF_ENV_FILE")
	for _, file := range s.envFiles(named) {
		script, err := from.Read(file)
		if named == "" && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			s.warn("cannot read rabbitmq-env.conf, so its variables do not apply: %v", err)
			if errors.Is(err, fs.ErrNotExist) {
				break
			}
			s.refusals.atCheck = append(s.refusals.atCheck, refusal{file, filepath.Base(file), "cannot be read, and may restrict access", "let the node's user read it"})
			return envFile{failure: err}
		}
		var failure error
		sh := shell.File{Environment: from.Environment, Hostname: func(option string) (string, error) {
			host, err := hostnameOutput(option)
			failure = cmp.Or(failure, err)
			return host, err
		}}
		skipped := sh.Parse(file, script)
		for _, e := range skipped {
			s.warn("%s:%d: this line is ignored, because Warren does not run a shell: %v", e.File, e.Line, e.Err)
		}
		for _, line := range sh.Includes {
			s.refusals.atCheck = append(s.refusals.atCheck, refusal{line.Place(), "source",
				"runs a file that Warren does not read, and which may restrict access", "replace this line with that file's assignments"})
		}
		for _, a := range sh.Lost {
			if sh.Unknown[a.Key] && !isGiven("RABBITMQ_"+strings.TrimPrefix(a.Key, "RABBITMQ_"), from) {
				s.refuseLostVariable(a, "assign it a plain value, or set it in the environment")
			}
		}
		f := envFile{variables: make(map[string]conf.Setting), expanded: sh.Expanded, partial: len(skipped) > 0, failure: failure}
		for key, a := range sh.Assigned {
			name := "RABBITMQ_" + strings.TrimPrefix(key, "RABBITMQ_")
			if a.Value == "" || (key != name && sh.Assigned[name].Value != "") || isGiven(name, from) {
				continue
			}
			if name == "RABBITMQ_ERLANG_COOKIE" { // an existing node must not gain a secret; see joinAsBitnami
				name = bitnamiCookie
			}
			f.variables[name] = a
		}
		return f
	}
	return envFile{}
}

// refuseLostVariable refuses an assignment that does not apply, if the variable can restrict access.
func (s *Settings) refuseLostVariable(a conf.Setting, remedy string) {
	if advanced.Like("NODE_IP_ADDRESS *CONFIG_FILE CONFIG_FILES SERVER_*_ARGS SSL_VERIFY DEFAULT_USER* DEFAULT_PASS*", strings.TrimPrefix(a.Key, "RABBITMQ_")) {
		s.refusals.atCheck = append(s.refusals.atCheck, refusal{a.Place(), a.Key, "does not apply, and may restrict access", remedy})
	}
}

// envFiles returns the possible paths of rabbitmq-env.conf.
func (s *Settings) envFiles(named string) []string {
	if named != "" && s.files != "none" {
		return []string{named}
	}
	dirs := s.configDirs()
	if s.files == "" && !slices.Contains(dirs, warrenDir) {
		dirs = slices.Insert(dirs, 0, rabbitmqDir)
	}
	return xslices.Map(dirs, func(dir string) string { return filepath.Join(dir, "rabbitmq-env.conf") })
}

// isGiven reports whether the environment has a value for a variable or for its _FILE variant.
func isGiven(name string, from conf.Sources) bool {
	value, _ := from.Environment(name)
	file, _ := from.Environment(name + "_FILE")
	return (value != "" && !isServiceLink(name, value)) || file != ""
}

// over returns sources whose environment includes the file's variables.
func (f envFile) over(from conf.Sources) conf.Sources {
	lookup := from.Environment
	from.Environment = func(name string) (string, bool) {
		if a, ok := f.variables[name]; ok {
			return a.Value, true
		}
		return lookup(name)
	}
	return from
}

// dropUnsafeVariables removes the variables that would undo the configuration that applies without the file.
func (s *Settings) dropUnsafeVariables(f envFile, from conf.Sources) {
	drop := func(reason string, names ...string) {
		for _, name := range names {
			if a, ok := f.variables[name]; ok {
				s.warn("%s: %s is ignored, because %s", a.Place(), a.Key, reason)
				delete(f.variables, name)
			}
		}
	}
	files, err := configFiles(s.files, f.over(from))
	if err != nil {
		drop(err.Error(), "RABBITMQ_CONFIG_FILE", "RABBITMQ_CONFIG_FILES")
	}
	for _, file := range s.plain.Files {
		if !slices.Contains(files, file) {
			for _, name := range []string{"RABBITMQ_CONFIG_FILE", "RABBITMQ_CONFIG_FILES"} {
				s.refuseLostVariable(f.variables[name], "remove "+file+", or set the variable in the environment")
			}
			drop("the node would no longer read "+file+"; remove that file, or set the variable in the environment", "RABBITMQ_CONFIG_FILE", "RABBITMQ_CONFIG_FILES")
		}
	}
	if row := s.plain.row("listen"); s.plain.restrictsListener() {
		drop(row.source+" restricts the AMQP listener; remove one of them", "RABBITMQ_NODE_IP_ADDRESS", "RABBITMQ_NODE_PORT")
	}
	hasPassword := isGiven("RABBITMQ_DEFAULT_PASS", f.over(from)) || isGiven("RABBITMQ_PASSWORD", f.over(from)) || s.plain.Node.First.Password != "guest"
	if f.partial && !hasPassword { // unlike guest, the user could log in from other hosts with the default password
		drop("the user's password may be in an ignored line; set DEFAULT_PASS or DEFAULT_PASS_FILE",
			"RABBITMQ_DEFAULT_USER", "RABBITMQ_DEFAULT_USER_FILE", "RABBITMQ_USERNAME", "RABBITMQ_USERNAME_FILE")
	}
}

// warnOfUnusedAssignments warns about each variable of the file that nothing has read.
func (s *Settings) warnOfUnusedAssignments(f envFile, used map[string]bool) {
	for _, name := range slices.Sorted(maps.Keys(f.variables)) {
		if a := f.variables[name]; !used[name] && !f.expanded[a.Key] {
			s.warn("%s: %s has no effect in Warren%s", a.Place(), a.Key, replacement(name))
		}
	}
}

// hostnameOutput returns what the command hostname prints with the option "", "-s" or "-f".
func hostnameOutput(option string) (string, error) {
	if option == "-s" {
		return HostName()
	}
	host, err := os.Hostname()
	if err != nil || option == "" || strings.Contains(host, ".") {
		return host, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	full, err := net.DefaultResolver.LookupCNAME(ctx, host)
	if err != nil {
		return "", fmt.Errorf("cannot find the full host name: %w", err)
	}
	return cmp.Or(strings.TrimSuffix(full, "."), host), nil
}
