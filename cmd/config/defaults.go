package config

import (
	"io/fs"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
)

// Defaults returns the configuration that `warren server` has without files, variables and flags. The caller must set Name and DataDir.
// Each call returns a new copy.
func Defaults() node.Config {
	s := New()
	s.completeWildcards(nil)
	err := s.complete(conf.Sources{
		Read:        func(string) ([]byte, error) { return nil, fs.ErrNotExist },
		Glob:        func(string) ([]string, error) { return nil, nil },
		Environment: func(string) (string, bool) { return "", false },
	})
	if err != nil {
		panic("invalid defaults: " + err.Error()) // a programming error, as in New
	}
	return s.Node
}
