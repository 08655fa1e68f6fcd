package ctl

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
)

// storingVerbs lists command name prefixes. The matching commands send their arguments in a JSON body.
var storingVerbs = []string{"add", "authenticate", "change", "declare", "move", "publish", "set", "update"}

// checkUTF8 rejects invalid UTF-8 if the command sends its arguments as JSON. JSON encoding would silently alter such arguments. Other
// commands accept any bytes, because invalid UTF-8 can occur in file names and in object names stored by Warren's first release.
func (c *command) checkUTF8(flags *pflag.FlagSet, args []string) (err error) {
	verb, _, _ := strings.Cut(c.name(), "_")
	if !slices.Contains(storingVerbs, verb) {
		return nil
	}
	if c.name() == "publish" {
		args = args[:1] // do not check the message payload, which may be binary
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
