package main

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/warrenmq/warren/test/bench"
)

var publishers = map[string]func(root string, r *bench.Report) error{
	bench.ModeTable:       bench.Publish,
	bench.ModeDisruptions: bench.PublishDisruptions,
}

// publish writes one saved run to the documentation. An empty path selects the mode's newest run in dir.
func publish(dir, path, mode string) (err error) {
	if publishers[mode] == nil {
		return fmt.Errorf("the documentation has no section for a %[1]s run; remove -publish to measure it, or remove -%[1]s to publish the main run", mode)
	}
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
		return fmt.Errorf("%s is a %s run; give a %s run. Only the main run and, with -disruptions, a disruptions run can be published", path, r.Mode, mode)
	}
	if err := publishers[mode](".", r); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	fmt.Printf("Published %s. Check the text around the results with git diff.\n", path)
	return nil
}

// compare prints the headline ratios of two saved runs, and fails unless they agree.
func compare(paths []string) error {
	if len(paths) != 2 {
		return fmt.Errorf("-compare takes two saved runs, not %d; see -help", len(paths))
	}
	first, errFirst := bench.Load(paths[0])
	second, errSecond := bench.Load(paths[1])
	if err := errors.Join(errFirst, errSecond); err != nil {
		return err
	}
	table, err := bench.Compare(first, second)
	fmt.Print(table)
	return err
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
