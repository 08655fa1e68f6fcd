package main

import (
	"fmt"
	"path/filepath"

	"github.com/warrenmq/warren/test/bench"
)

// publish updates the documentation from saved results. For a mode without a file in files, it uses the newest one in dir.
func publish(dir string, files []string) error {
	reports := map[string]*bench.Report{}
	load := func(path string) error {
		r, err := bench.Load(path)
		if err != nil {
			return err
		}
		if reports[r.Mode] != nil {
			return fmt.Errorf("%s is a second %s run; give at most one file of each mode", path, r.Mode)
		}
		reports[r.Mode] = r
		fmt.Printf("Reading %s.\n", path)
		return nil
	}
	for _, path := range files {
		if err := load(path); err != nil {
			return err
		}
	}
	for _, mode := range []string{bench.ModeTable, bench.ModeCurves} {
		if reports[mode] != nil {
			continue
		}
		saved, err := filepath.Glob(filepath.Join(dir, mode+"-*.json")) // sorted, and the names contain the date
		if err != nil {
			return fmt.Errorf("list the results in %s: %w", dir, err)
		}
		if len(saved) == 0 {
			return fmt.Errorf("%s has no %s run; run make bench once without and once with -curves", dir, mode)
		}
		if err := load(saved[len(saved)-1]); err != nil {
			return err
		}
	}
	if err := bench.Publish("docs", reports[bench.ModeTable], reports[bench.ModeCurves]); err != nil {
		return err
	}
	fmt.Println("Updated docs/benchmarks.md and its plots in docs/images.")
	return nil
}
