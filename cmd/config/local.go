package config

import (
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/conf"
)

// OfLocalServer returns the settings that `warren server` has on this machine, for the command-line tools. In a container, they include
// the flags of the container's server. The name, the data directory and the plugins are set even if other settings are invalid or
// unreadable, so errors are left to the server.
func OfLocalServer(from conf.Sources) *Settings {
	s := New()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	s.Flags(flags)
	_ = flags.Parse(ServerFlags(containerFlags(from)))
	_ = s.Load(from)
	return s
}

// containerFlags returns the server's flags if the server is the command of this container. An init program may precede it.
func containerFlags(from conf.Sources) []string {
	if _, err := from.Read(imageDefaults); err != nil {
		return nil
	}
	command, err := from.Read("/proc/1/cmdline")
	if err != nil {
		return nil
	}
	args := strings.Split(strings.TrimSuffix(string(command), "\x00"), "\x00")
	for i, arg := range args {
		rest := args[i+1:]
		flagsOnly := filepath.Base(arg) == "docker-entrypoint.sh" && len(rest) > 0 && strings.HasPrefix(rest[0], "-") // the script then runs the server
		if flagsOnly || arg == "server" || filepath.Base(arg) == "rabbitmq-server" {
			return rest
		}
	}
	return nil
}
