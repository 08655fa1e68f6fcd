package ctl

import (
	"os"

	"github.com/spf13/pflag"
)

// options holds the global flags.
type options struct {
	target
	vhost     string
	formatter string
	quiet     bool
	silent    bool
	noHeaders bool
	dryRun    bool
	timeout   float64
}

func (o *options) flags(f *pflag.FlagSet) {
	o.target.flags(f, os.Getenv)
	f.StringVarP(&o.vhost, "vhost", "p", "/", "virtual host to operate on")
	f.StringVar(&o.formatter, "formatter", "", "output format: table, pretty_table, json, csv or erlang")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "suppress informational messages")
	f.BoolVarP(&o.silent, "silent", "s", false, "suppress informational messages and table headers")
	f.BoolVar(&o.noHeaders, "no-table-headers", false, "suppress table headers")
	f.Float64VarP(&o.timeout, "timeout", "t", 60, "seconds to wait for the command to finish")
	f.BoolVar(&o.dryRun, "dry-run", false, "show what the command would do, and change nothing on the node")
	f.BoolP("longnames", "l", false, "")
	f.Bool("print-stacktrace", false, "")
	for _, ignored := range ignored() {
		f.String(ignored, "", "")
	}
	for _, name := range append(ignored(), "longnames", "print-stacktrace") {
		f.Lookup(name).Hidden = true
	}
}

// ignored returns the RabbitMQ flags that have no effect. They are accepted for compatibility.
func ignored() []string {
	return []string{
		"erlang-cookie", "rabbitmq-home", "script-name", "file", "printer", "data-dir", "mnesia-dir",
		"plugins-dir", "enabled-plugins-file", "aliases-file",
	}
}
