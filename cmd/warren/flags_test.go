package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/internal/cmdline"
)

func TestEverySubcommandDetectsEmptyArgumentsAndRepeatedFlags(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(parent *cobra.Command) {
		for _, cmd := range parent.Commands() {
			visit(cmd)
			if !cmd.Runnable() {
				continue
			}
			if cmd.PreRunE(cmd, []string{""}) == nil {
				t.Errorf("%s accepts an empty argument", cmd.CommandPath())
			}
			flags := cmd.Flags()
			flags.VisitAll(func(f *pflag.Flag) {
				if _, combines := f.Value.(pflag.SliceValue); combines || flags.Set(f.Name, "0") != nil || flags.Set(f.Name, "1") != nil {
					return
				}
				refused := cmd.PreRunE(cmd, nil) != nil
				if !slices.Contains(cmdline.Overridden(flags), f.Name) || refused == takesSettings(cmd) {
					t.Errorf("%s: repeating --%s is not noticed, or refused is %v", cmd.CommandPath(), f.Name, refused)
				}
			})
		}
	}
	visit(command())
}

func TestEmptyValuesAreRefused(t *testing.T) {
	for _, line := range []string{"dev --data=", "bench --queue=", "bench --url=", "balance --nodes=a,,b", "balance --port="} {
		cmd, args, err := command().Find(strings.Fields(line))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		if err != nil || cmd.PreRunE(cmd, nil) == nil {
			t.Errorf("%s was not refused as empty: %v", line, err)
		}
	}
}
