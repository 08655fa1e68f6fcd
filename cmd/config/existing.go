package config

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/cmd/conf"
)

// loadPlain sets s.plain to the settings without rabbitmq-env.conf and Bitnami's variables. Releases up to 0.3.0 ignored both, so these
// settings lead to the data of a node that such a release has run. It returns the sources for the real load, which gets the files
// that were already read from memory, because a pipe can be read only once.
func (s *Settings) loadPlain(from conf.Sources) conf.Sources {
	p := New()
	p.flags, p.files, p.lenient, p.data, p.hasNetwork = s.flags, s.files, s.lenient, s.data, s.hasNetwork
	read, saved := from.Read, make(map[string][]byte)
	from.Read = func(file string) ([]byte, error) {
		text, err := read(file)
		if err == nil {
			saved[file] = text
		}
		return text, err
	}
	_ = p.load(from) // it sets the name and the data directory even on error, and the real load reports the errors that still apply
	s.plain = p
	from.Read = func(file string) ([]byte, error) {
		if text, ok := saved[file]; ok {
			delete(saved, file)
			return text, nil
		}
		return read(file)
	}
	return from
}

// keepExistingNode restores the name and the data directory of the plain settings, if this node's data is there. It takes and returns the
// error of locateData, which no longer applies if the directory changes.
func (s *Settings) keepExistingNode(err error) error {
	if s.plain == nil {
		return err
	}
	n, old := &s.Node, &s.plain.Node
	if has, _ := hasWarrenData(old.DataDir); !has { // this node cannot have written to a directory that it may not read
		return err
	}
	stored := storedName(old.DataDir)
	if stored != "" && stored != old.Name && stored != n.Name { // the data of another node
		return err
	}
	if !sameDir(n.DataDir, old.DataDir) {
		if has, _ := hasWarrenData(n.DataDir); has {
			return ambiguousData(old.DataDir, n.DataDir)
		}
		if s.data.setting != "" {
			s.warnOfKeptData(old.DataDir)
		}
		err = s.row("data").set(old.DataDir, s.plain.row("data").source, s.plain.row("data").setAs)
	}
	if stored != n.Name && n.Name != old.Name {
		s.warn("%s is not applied, because the data in %s belongs to the node %s, and a node cannot be renamed; remove the setting", s.row("name").source, old.DataDir, old.Name)
		err = errors.Join(err, s.row("name").set(old.Name, s.plain.row("name").source, s.plain.row("name").setAs))
	}
	return err
}

// storedName returns the name of the node that owns a data directory, or "" if it is unknown. The node reports an unusable node.json.
func storedName(dir string) string {
	var identity struct{ Name string }
	text, err := os.ReadFile(filepath.Join(dir, "node.json"))
	if err != nil || json.Unmarshal(text, &identity) != nil {
		return ""
	}
	return identity.Name
}
