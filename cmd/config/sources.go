package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/internal/xslices"
)

// Machine returns the real file system and environment.
func Machine() conf.Sources {
	return conf.Sources{Read: os.ReadFile, Glob: files, Environment: os.LookupEnv, Variables: os.Environ}
}

// files returns the regular files that match a glob pattern. Unlike filepath.Glob, it does not take a directory that it may not
// list for an empty one.
func files(pattern string) ([]string, error) {
	names, err := filepath.Glob(pattern)
	if len(names) == 0 && strings.HasPrefix(filepath.Base(pattern), "*") {
		if _, err := os.ReadDir(filepath.Dir(pattern)); errors.Is(err, os.ErrPermission) {
			return nil, fmt.Errorf("%w; let the node's user read the directory, or select other files with --config", err)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool {
		info, err := os.Stat(name)
		return err != nil || !info.Mode().IsRegular()
	}), err
}

// The default configuration directories. RabbitMQ's is used only if Warren's contains no files.
const (
	warrenDir   = "/etc/warren"
	rabbitmqDir = "/etc/rabbitmq"
)

// configFiles finds the files to read, in order.
func configFiles(given string, from conf.Sources) ([]string, error) {
	if given == "" {
		given, _ = from.Environment("WARREN_CONFIG")
	}
	switch given {
	case "none":
		return nil, nil
	case "":
		return defaultFiles(from)
	}
	if strings.Contains(given, ",") {
		if found, err := named(given, from); err == nil { // a path may contain a comma, so first try the whole value as one path
			return found, nil
		}
	}
	var all []string
	for _, name := range split(given) {
		some, err := named(name, from)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// defaultFiles returns the files named by RabbitMQ's environment variables, or else the files in the default directories.
func defaultFiles(from conf.Sources) ([]string, error) {
	main, mainGiven := from.Environment("RABBITMQ_CONFIG_FILE")
	more, moreGiven := from.Environment("RABBITMQ_CONFIG_FILES")
	if !mainGiven && !moreGiven {
		own, err := pair(warrenDir+"/warren.conf", warrenDir+"/conf.d/*.conf", from)
		if err != nil || len(own) > 0 {
			return own, err
		}
	}
	rest, err := from.Glob(rabbitmqDir + "/conf.d/*.conf")
	if moreGiven {
		rest, err = find(more, from, "", "/*")
	}
	if err != nil {
		return nil, err
	}
	if !mainGiven {
		first, err := pair(rabbitmqDir+"/rabbitmq.conf", rabbitmqDir+"/"+classicFile, from)
		return slices.Compact(append(first, rest...)), err
	}
	first, err := named(main, from)
	if err != nil {
		return nil, fmt.Errorf("RABBITMQ_CONFIG_FILE: %w", err)
	}
	return append(first, rest...), nil
}

// configDirs returns the directories of the configuration files. For a file in conf.d, it returns conf.d's parent.
func (s *Settings) configDirs() []string {
	dirs := xslices.Map(s.Files, func(file string) string { return strings.TrimSuffix(filepath.Dir(file), "/conf.d") })
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// rabbitmqDirs returns the directories that can have RabbitMQ's other configuration files.
func (s *Settings) rabbitmqDirs() []string {
	if len(s.Files) == 0 && s.files == "" {
		return []string{rabbitmqDir}
	}
	return s.configDirs()
}

// warnOfUnread warns if it finds a RabbitMQ file that Warren ignores. The operator may be relying on that file.
func (s *Settings) warnOfUnread(from conf.Sources) error {
	for _, dir := range s.rabbitmqDirs() {
		found, err := from.Glob(conf.Literal(filepath.Join(dir, classicFile)))
		if err != nil {
			return err
		}
		for _, name := range found {
			if !slices.ContainsFunc(s.Files, func(file string) bool { return filepath.Clean(file) == name }) {
				s.warn("%s is ignored, because other files are selected: move its settings to one of those", name)
			}
		}
	}
	return nil
}

func pair(main, more string, from conf.Sources) ([]string, error) {
	first, err := from.Glob(main)
	rest, errMore := from.Glob(more)
	return slices.Compact(append(first, rest...)), errors.Join(err, errMore)
}

// named returns the configuration files at a user-specified path, and fails if there are none. As in RabbitMQ, the extension may be omitted.
func named(name string, from conf.Sources) ([]string, error) {
	found, err := find(name, from, "", ".conf", "/*.conf")
	// Skip rabbitmq-env.conf unless it was named explicitly. It is a shell script, despite its extension.
	found = slices.DeleteFunc(found, func(file string) bool { return file != name && filepath.Base(file) == "rabbitmq-env.conf" })
	if err == nil && !slices.Contains(found, name) {
		var terms []string
		terms, err = find(name, from, ".config", "/"+classicFile, "/"+advancedFile)
		found = append(found, terms...)
	}
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%s: no such file, or the directory contains no *.conf files", name)
	}
	return found, err
}

// find tries name with each suffix pattern in turn, and returns the first non-empty list of matches. It first treats name as a literal
// path. If that finds nothing, it treats name as a glob pattern.
func find(name string, from conf.Sources, suffixes ...string) ([]string, error) {
	if name == "" {
		return nil, nil
	}
	for _, base := range []string{conf.Literal(name), name} {
		for _, suffix := range suffixes {
			found, err := from.Glob(base + suffix)
			if len(found) > 0 || (err != nil && !errors.Is(err, filepath.ErrBadPattern)) {
				return found, err
			}
		}
	}
	return nil, nil
}
