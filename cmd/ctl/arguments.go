package ctl

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
)

// storingVerbs lists the name prefixes of the commands that send their arguments in a JSON body.
var storingVerbs = []string{"add", "authenticate", "change", "declare", "move", "publish", "set", "update"}

// checkUTF8 rejects invalid UTF-8 in arguments that are sent as JSON, because encoding would silently alter them. Commands that send no
// such arguments accept any bytes, since file names and object names stored by Warren 0.1.0 can be invalid UTF-8.
func (c *command) checkUTF8(flags *pflag.FlagSet, args []string) (err error) {
	verb, _, _ := strings.Cut(c.name(), "_")
	if !slices.Contains(storingVerbs, verb) {
		return nil
	}
	if c.name() == "publish" {
		args = args[:min(len(args), 1)] // do not check the message payload, which may be binary
	}
	const remedy = "is not valid UTF-8; check the encoding of your terminal or script"
	for i, arg := range args {
		if !utf8.ValidString(arg) {
			return badArgument(fmt.Sprintf("argument %d %s", i+1, remedy))
		}
	}
	flags.VisitAll(func(f *pflag.Flag) {
		if !utf8.ValidString(f.Value.String()) {
			err = badArgument("--" + f.Name + " " + remedy)
		}
	})
	return err
}
