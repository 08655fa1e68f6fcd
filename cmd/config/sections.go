package config

import (
	"errors"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

// Prefixes of named sections. A key in a section overrides the global key:
// auth_oauth2.resource_servers.<name>.scope_prefix overrides auth_oauth2.scope_prefix.
const (
	tokenServers   = "auth_oauth2.resource_servers."
	tokenProviders = "auth_oauth2.oauth_providers."
	loginServers   = "management.oauth_resource_servers."
)

// globalPrefix returns the prefix of the global keys that correspond to a section prefix.
func globalPrefix(prefix string) string { return prefix[:strings.IndexByte(prefix, '.')+1] }

// keysIn returns the per-section form of the rows' keys, omitting keys that RabbitMQ does not accept in a section.
func keysIn(prefix string, rows []Setting) string {
	var keys []string
	for _, row := range rows {
		for _, key := range row.patterns() {
			if key = prefix + "$." + strings.TrimPrefix(key, globalPrefix(prefix)); slices.Contains(conf.RabbitMQ(), key) {
				keys = append(keys, key)
			}
		}
	}
	return strings.Join(keys, " ")
}

// listed parses text in configuration file syntax. It is the inverse of lines().
func listed(text string) ([]conf.Setting, error) { return conf.Parse("", []byte(text)) }

// entry holds the settings of one named section.
type entry struct {
	name, prefix string         // prefix is the common start of the section's keys, up to and including the name
	lines        []conf.Setting // the section's lines, with each key replaced by the global key that it overrides
}

// entries groups lines by section name, keeping the order of the names.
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

// apply sets the rows that the entry has lines for, and leaves the others unchanged.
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
