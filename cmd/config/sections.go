package config

import (
	"errors"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

// Key prefixes of named sections. A key in a section overrides the corresponding global key. For example,
// auth_oauth2.resource_servers.<name>.scope_prefix overrides auth_oauth2.scope_prefix.
const (
	tokenServers   = "auth_oauth2.resource_servers."
	tokenProviders = "auth_oauth2.oauth_providers."
	loginServers   = "management.oauth_resource_servers."
)

// globalPrefix converts a section's key prefix into the corresponding global prefix.
func globalPrefix(prefix string) string { return prefix[:strings.IndexByte(prefix, '.')+1] }

// keysIn returns the keys that the given settings have inside a named section, omitting those that RabbitMQ does not accept there.
func keysIn(prefix string, rows []Setting) string {
	var keys []string
	for _, row := range rows {
		for _, key := range row.patterns() {
			key = prefix + "$." + strings.TrimPrefix(key, globalPrefix(prefix))
			// These TLS options are Warren's own.
			if slices.Contains(conf.RabbitMQ(), key) || last(key) == "allow_partial_chain" || last(key) == "check_key_usage" || strings.Contains(key, ".crl_sources.") {
				keys = append(keys, key)
			}
		}
	}
	return strings.Join(keys, " ")
}

// listed parses a setting's value that itself consists of configuration lines, as produced by lines().
func listed(text string) ([]conf.Setting, error) { return conf.Parse("", []byte(text)) }

// entry holds the settings of one named section.
type entry struct {
	name, prefix string         // section name, and the key prefix up to and including that name
	lines        []conf.Setting // the section's lines, rewritten to use the corresponding global keys
}

// entries groups lines by section name. The sections are in order of first appearance.
func entries(prefix string, lines []conf.Setting) (list []entry) {
	for _, line := range lines {
		rest := strings.TrimPrefix(line.Key, prefix)
		name := conf.Words(rest)[0]
		written := strings.ReplaceAll(name, ".", `\.`) + "."
		line.Key = globalPrefix(prefix) + strings.TrimPrefix(rest, written)
		i := slices.IndexFunc(list, func(e entry) bool { return e.name == name })
		if i < 0 {
			i = len(list)
			list = append(list, entry{name: name, prefix: prefix + written})
		}
		list[i].lines = append(list[i].lines, line)
	}
	return list
}

// apply applies the section's lines to the given settings. Settings without a matching line are unchanged.
func (e *entry) apply(rows []Setting) error {
	var errs []error
	for _, row := range rows {
		if found := row.found(e.lines); len(found) > 0 {
			key := e.prefix + strings.TrimPrefix(found[0].Key, globalPrefix(e.prefix))
			errs = append(errs, row.set(row.text(found), key, key))
		}
	}
	return errors.Join(errs...)
}
