package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/snapshots"
	"github.com/warrenmq/warren/cluster/log/stable"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/datadir"
)

// logCommand inspects the message log of a stopped node.
func logCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "log", Short: "Inspect or verify the message log of a stopped node"}
	inspect := &cobra.Command{
		Use:   "inspect DATA_DIRECTORY",
		Short: "List log segments and queue groups; exit with status 1 on corruption",
		Args:  cobra.ExactArgs(1),
	}
	ranges := inspect.Flags().Bool("ranges", false, "Also list the entries of each queue group in each segment")
	inspect.RunE = func(cmd *cobra.Command, args []string) error {
		return inspectLog(cmd.OutOrStdout(), args[0], false, *ranges)
	}
	verify := &cobra.Command{
		Use:   "verify DATA_DIRECTORY",
		Short: "Verify the checksums of all stored data; exit with status 1 on corruption",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := inspectLog(cmd.OutOrStdout(), args[0], true, false)
			if isDirectory(filepath.Join(args[0], "log")) {
				err = errors.Join(err, verifyRest(cmd.OutOrStdout(), args[0]))
			}
			return err
		},
	}
	cmd.AddCommand(inspect, verify)
	return cmd
}

var errCorrupt = errors.New("the log is corrupt")

// inspectLog prints a report on the shared log. The folder argument is a data directory or its log subdirectory.
func inspectLog(out io.Writer, folder string, verify, ranges bool) error {
	if below := filepath.Join(folder, "log"); isDirectory(below) {
		folder = below
	}
	r, err := log.Inspect(log.ReadOnlyFS(), filepath.ToSlash(folder), verify)
	if err != nil {
		return err
	}
	if err := writeReport(out, r, ranges); err != nil {
		return err
	}
	if len(r.Damage) > 0 {
		return errCorrupt
	}
	if verify {
		_, err = fmt.Fprintln(out, "all log entries match their checksums")
	}
	return err
}

// verifyRest verifies the stores of a data directory other than the log.
func verifyRest(out io.Writer, folder string) error {
	voted, err := stable.Verify(filepath.Join(folder, "groups.db"))
	if err == nil {
		fmt.Fprintf(out, "groups.db: votes and terms of %d groups\n", voted)
	} else {
		err = fmt.Errorf("groups.db: %w", err)
	}
	// Try meta.renewed first. If it is valid, it replaces the corrupt store in meta at the next start.
	entries, whole, damaged := meta.Verify(filepath.Join(folder, "meta.renewed"), true)
	if damaged != nil {
		entries, whole, damaged = meta.Verify(filepath.Join(folder, "meta"), false)
	}
	if damaged == nil {
		fmt.Fprintf(out, "meta: %d entries, %d snapshots of the cluster's definitions\n", entries, whole)
	} else {
		err = errors.Join(err, fmt.Errorf("meta: %w", damaged))
	}
	groups, unread := os.ReadDir(filepath.Join(folder, "groups"))
	if unread != nil && !errors.Is(unread, fs.ErrNotExist) {
		return errors.Join(err, unread)
	}
	taken := 0
	for _, g := range groups {
		whole, damaged := snapshots.Verify(filepath.Join(folder, "groups", g.Name()))
		taken += whole
		if damaged != nil {
			err = errors.Join(err, fmt.Errorf("group %s: %w", g.Name(), damaged))
		}
	}
	fmt.Fprintf(out, "groups: %d snapshots of %d groups\n", taken, len(groups))
	intact, damaged := group.VerifySegmentFiles(log.ReadOnlyFS(), filepath.ToSlash(filepath.Join(folder, datadir.StreamsDir)))
	if intact > 0 {
		fmt.Fprintf(out, "%s: %d intact segment files\n", datadir.StreamsDir, intact)
	}
	return errors.Join(err, damaged)
}

func isDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

func writeReport(out io.Writer, r *log.Report, ranges bool) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "segment\tcovers segments\tcompactions\tbytes\tstate")
	for _, s := range r.Segments {
		state := "open"
		switch {
		case s.Sealed:
			state = "sealed"
		case s.Torn:
			state = "open, last write incomplete"
		}
		fmt.Fprintf(w, "%s\t%d to %d\t%d\t%d\t%s\n", s.Name, s.First, s.Through, s.Generation, s.Bytes, state)
		if !ranges {
			continue
		}
		for _, x := range s.Ranges {
			fmt.Fprintf(w, "  group %d\t%s\t%d to %d\t%d entries\t\n", x.Group, x.Kind, x.First, x.Last, x.Count)
		}
	}
	fmt.Fprintln(w, "\ngroup\treleased to\tlast index\treleased but retained\tsnapshot payloads\tbytes")
	for _, g := range r.Groups {
		fmt.Fprintf(w, "%d\t%d\t%d\t%d\t%d\t%d\n", g.ID, g.Released, g.Last, g.Kept, g.Adopted, g.Bytes)
	}
	for _, name := range r.Removed {
		fmt.Fprintf(w, "\nobsolete file, will be removed at the next start: %s\n", name)
	}
	for _, d := range r.Damage {
		fmt.Fprintf(w, "\ncorruption: %s\n", d)
	}
	return w.Flush()
}
