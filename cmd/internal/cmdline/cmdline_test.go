package cmdline

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestNumbersAndBooleansIgnoreSpacesAndHavePlainErrors(t *testing.T) {
	for _, c := range []struct{ flag, text, want string }{
		{"int", " 2", "2"},
		{"int", "two", "it must be a whole number"},
		{"int64", "9223372036854775808", "the number is out of range"},
		{"uint16", "7 ", "7"},
		{"uint16", "-1", "it must be a whole number, 0 or more"},
		{"uint16", "65536", "the number is out of range"},
		{"float", " 0.5 ", "0.5"},
		{"float", "half", "it must be a number"},
		{"bool", " true", "true"},
		{"bool", "yes", "it must be true or false"},
		{"text", " a ", " a "},
	} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		flags.Int("int", 0, "")
		flags.Int64("int64", 0, "")
		flags.Uint16("uint16", 0, "")
		flags.Float64("float", 0, "")
		flags.Bool("bool", false, "")
		flags.String("text", "", "")
		Watch(flags)
		value := flags.Lookup(c.flag).Value
		err := value.Set(c.text)
		got := value.String()
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("--%s=%q gives %q, want %q", c.flag, c.text, got, c.want)
		}
	}
}
