package main

import (
	"fmt"
	"path/filepath"

	"github.com/warrenmq/warren/test/bench"
)

var publishers = map[string]func(docs string, r *bench.Report) error{
	bench.ModeTable:     bench.Publish,
	bench.ModeCurves:    bench.PublishCurves,
	bench.ModeProtocols: bench.PublishProtocols,
	bench.ModeFeatures:  bench.PublishFeatures,
	bench.ModeStreams:   bench.PublishStreams,
}

// publish writes one saved run to the documentation. An empty path selects the mode's newest run in dir.
func publish(dir, path, mode string) (err error) {
	if path == "" {
		if path, err = newestRun(dir, mode); err != nil {
			return err
		} else if path == "" {
			return fmt.Errorf("%s has no %s run; run the command without -publish first", dir, mode)
		}
	}
	r, err := bench.Load(path)
	if err != nil {
		return err
	}
	if r.Mode != mode {
		return fmt.Errorf("%s is a %s run; give a %s run, or add or remove -curves, -protocols, -features or -streams", path, r.Mode, mode)
	}
	if err := publishers[mode]("docs/start", r); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	fmt.Printf("Published %s in docs/start.\n", path)
	return nil
}

// newestRun returns the path of a mode's newest run in dir, or "" if there is none.
func newestRun(dir, mode string) (string, error) {
	saved, err := filepath.Glob(filepath.Join(dir, mode+"-*.json")) // Glob sorts by name, and the names contain the date
	if err != nil {
		return "", fmt.Errorf("list the results in %s: %w", dir, err)
	}
	if len(saved) == 0 {
		return "", nil
	}
	return saved[len(saved)-1], nil
}
