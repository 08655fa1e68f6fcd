package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/internal/xslices"
)

// RabbitMQ's two files of Erlang terms. The classic file takes the place of both rabbitmq.conf and advanced.config.
const (
	advancedFile = "advanced.config"
	classicFile  = "rabbitmq.config"
)

func isErlangFile(file string) bool { return strings.HasSuffix(file, ".config") }

// fileParameters reads the files of Erlang terms.
func (s *Settings) fileParameters(from conf.Sources) (all []advanced.Parameter, errs error) {
	for _, file := range s.erlangFiles(from) {
		text, err := from.Read(file)
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR): // as in RabbitMQ, advanced.config is optional
			continue
		case errors.Is(err, syscall.EISDIR): // Docker creates a directory if it is to mount a missing file
			s.warn("%s is ignored, because it is a directory", file)
			continue
		case err != nil:
			errs = errors.Join(errs, fmt.Errorf("%w; the file may restrict access, so let the node's user read it, or select other files with --config", err))
			continue
		}
		parameters, shadowed, err := advanced.Parse(file, string(tlsfiles.DecodeText(text)), from.Environment)
		if rival := s.rivalOf(file, all); rival != "" && (len(parameters) > 0 || err != nil) {
			s.refusals.add(refusal{file, filepath.Base(file), "would make RabbitMQ ignore " + rival, "remove the file that is out of date"})
			continue
		}
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("%w; correct the file, or move its settings to rabbitmq.conf and remove it", err))
		}
		for _, p := range shadowed {
			s.warn("%s: %s is ignored, as in RabbitMQ, because the file has a later section for %s; merge the sections", p.Place(), p, p.App)
		}
		all, s.erlang.files = append(all, parameters...), append(s.erlang.files, file)
	}
	return all, errs
}

// erlangFiles returns the paths that can have Erlang terms, lowest precedence first.
func (s *Settings) erlangFiles(from conf.Sources) (files []string) {
	var candidates []string
	if named, _ := from.Environment("RABBITMQ_ADVANCED_CONFIG_FILE"); named != "" && s.files != "none" {
		var err error
		if candidates, err = find(named, from, "", ".config"); err != nil || len(candidates) == 0 {
			s.warn("RABBITMQ_ADVANCED_CONFIG_FILE is ignored, because it names no file")
			candidates = []string{named} // reading it tells a missing file from an inaccessible one
		}
	} else {
		dirs := s.configDirs()
		if s.files == "" && !slices.Contains(dirs, warrenDir) {
			dirs = append(dirs, rabbitmqDir) // RabbitMQ looks there, wherever RABBITMQ_CONFIG_FILE points
		}
		if s.files == "" && len(s.Files) == 0 {
			dirs = append(dirs, warrenDir)
		}
		candidates = xslices.Map(dirs, func(dir string) string { return filepath.Join(dir, advancedFile) })
	}
	given := slices.DeleteFunc(slices.Clone(s.Files), func(file string) bool { return !isErlangFile(file) })
	for _, file := range append(candidates, given...) {
		if file = filepath.Clean(file); !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	return files
}

// rivalOf returns a file that RabbitMQ would ignore because of a classic file. Earlier releases of Warren ignored the classic file
// instead, so either may be the one that the operator means. read has the parameters of the earlier files.
func (s *Settings) rivalOf(file string, read []advanced.Parameter) string {
	isGiven := func(name string) bool {
		return slices.ContainsFunc(s.Files, func(f string) bool { return filepath.Clean(f) == name })
	}
	if filepath.Base(file) == advancedFile || !isGiven(file) {
		return ""
	}
	if modern := strings.TrimSuffix(file, ".config") + ".conf"; isGiven(modern) {
		return modern
	}
	for _, other := range read {
		if !isGiven(other.Source) {
			return other.Source
		}
	}
	return ""
}
