package config

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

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
