package compat

import (
	"context"
	"path/filepath"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

// python is the system interpreter. Other interpreters on the PATH may not find Debian's pika.
const python = "/usr/bin/python3"

// scriptLimit bounds one run of a script.
const scriptLimit = 8 * time.Minute

// Case is the result of one test case in a script.
type Case = script.Case

// Script runs a script in this directory. Failed cases are reported in the results. An error means that the script
// itself failed.
func Script(ctx context.Context, name string, args ...string) ([]Case, error) {
	root, err := cluster.Root()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, scriptLimit)
	defer cancel()
	path := filepath.Join(root, "test", "compat", name)
	return script.Run(ctx, script.Command{Argv: append([]string{python, "-B", path}, args...)})
}
