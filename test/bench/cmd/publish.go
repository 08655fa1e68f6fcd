package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/test/bench"
)

// publish updates the AMQP 0-9-1 results in the documentation.
func publish(dir string, files []string) error {
	reports, err := loadReports(dir, files, bench.ModeTable, bench.ModeCurves)
	if err != nil {
		return err
	}
	if err := bench.Publish("docs/start", reports[bench.ModeTable], reports[bench.ModeCurves]); err != nil {
		return err
	}
	fmt.Println("Updated docs/start/benchmarks.md and its plots in docs/start/images.")
	return nil
}

// publishSection updates the results of one mode in the documentation.
func publishSection(dir string, files []string, mode string, write func(docs string, r *bench.Report) error) error {
	reports, err := loadReports(dir, files, mode)
	if err != nil {
		return err
	}
	if err := write("docs/start", reports[mode]); err != nil {
		return err
	}
	fmt.Printf("Updated the results of -%s in docs/start/benchmarks.md.\n", mode)
	return nil
}

// loadReports reads one report per mode from the given files. If no file covers a mode, it uses that mode's newest report in dir.
func loadReports(dir string, files []string, modes ...string) (map[string]*bench.Report, error) {
	reports := map[string]*bench.Report{}
	load := func(path string) error {
		r, err := bench.Load(path)
		switch {
		case err != nil:
			return err
		case !slices.Contains(modes, r.Mode):
			return fmt.Errorf("%s is a %s run; give a %s run, or add or remove -protocols or -features", path, r.Mode, strings.Join(modes, " or "))
		case reports[r.Mode] != nil:
			return fmt.Errorf("%s is a second %s run; give at most one file of each mode", path, r.Mode)
		}
		reports[r.Mode] = r
		fmt.Printf("Reading %s.\n", path)
		return nil
	}
	for _, path := range files {
		if err := load(path); err != nil {
			return nil, err
		}
	}
	for _, mode := range modes {
		if reports[mode] != nil {
			continue
		}
		saved, err := filepath.Glob(filepath.Join(dir, mode+"-*.json")) // Glob sorts by name, and the names contain the date
		if err != nil {
			return nil, fmt.Errorf("list the results in %s: %w", dir, err)
		}
		if len(saved) == 0 {
			command := "make bench"
			if mode != bench.ModeTable {
				command += " BENCH_FLAGS=-" + mode
			}
			return nil, fmt.Errorf("%s has no %s run; run %s first", dir, mode, command)
		}
		if err := load(saved[len(saved)-1]); err != nil {
			return nil, err
		}
	}
	return reports, nil
}
