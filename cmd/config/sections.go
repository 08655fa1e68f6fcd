package config

import (
	"errors"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

// Folders of names in which keys stand that are also there without a name, for all:
// auth_oauth2.resource_servers.<name>.scope_prefix and auth_oauth2.scope_prefix.
const (
	tokenServers   = "auth_oauth2.resource_servers."
	tokenProviders = "auth_oauth2.oauth_providers."
	loginServers   = "management.oauth_resource_servers."
)

// above is where the keys of a folder stand without a name.
func above(folder string) string { return folder[:strings.IndexByte(folder, '.')+1] }

// keysIn are the keys of rows as they stand in a folder, as far as RabbitMQ knows them there.
func keysIn(folder string, rows []Setting) string {
	var keys []string
	for _, row := range rows {
		for _, key := range row.patterns() {
			if key = folder + "$." + strings.TrimPrefix(key, above(folder)); slices.Contains(conf.RabbitMQ(), key) {
				keys = append(keys, key)
			}
		}
	}
	return strings.Join(keys, " ")
}

// listed reads what lines wrote.
func listed(text string) ([]conf.Setting, error) { return conf.Parse("", []byte(text)) }

// entry is what the keys of a folder say of one name.
type entry struct {
	name, folder string         // folder is the name's own
	lines        []conf.Setting // with keys that stand above
}

// entries sorts lines by their names, which stay in order.
func entries(folder string, lines []conf.Setting) (list []entry) {
	for _, line := range lines {
		rest := strings.TrimPrefix(line.Key, folder)
		name := conf.Words(rest)[0]
		written := strings.ReplaceAll(name, ".", `\.`) + "."
		line.Key = above(folder) + strings.TrimPrefix(rest, written)
		i := slices.IndexFunc(list, func(e entry) bool { return e.name == name })
		if i < 0 {
			i = len(list)
			list = append(list, entry{name: name, folder: folder + written})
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
			key := e.folder + strings.TrimPrefix(found[0].Key, above(e.folder))
			errs = append(errs, row.set(row.text(found), key, key))
		}
	}
	return errors.Join(errs...)
}
