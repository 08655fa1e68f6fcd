// Package cmdline detects flags that a command would misinterpret. By default, pflag silently keeps only the last value of a repeated flag,
// and an empty value looks like an omitted flag.
package cmdline

import (
	"fmt"
	"slices"

	"github.com/spf13/pflag"
)

// watched wraps a single-valued flag and records whether the flag was repeated with different values.
type watched struct {
	pflag.Value
	given, overridden bool
}

func (w *watched) Set(text string) error {
	before := w.String()
	if err := w.Value.Set(text); err != nil {
		return err
	}
	w.overridden = w.overridden || (w.given && w.String() != before)
	w.given = true
	return nil
}

// Watch makes flags record conflicting repeated values, which Overridden and Check report later. Call it before parsing. It skips
// list-valued flags, because they are meant to be repeated.
func Watch(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		switch f.Value.(type) {
		case pflag.SliceValue, *watched:
		default:
			f.Value = &watched{Value: f.Value}
		}
	})
}

// Overridden returns the names of the flags that were repeated with different values.
func Overridden(flags *pflag.FlagSet) (names []string) {
	flags.Visit(func(f *pflag.Flag) {
		if w, ok := f.Value.(*watched); ok && w.overridden {
			names = append(names, f.Name)
		}
	})
	return names
}

// Check rejects a flag if it was repeated with different values. It also rejects empty values and empty list items, except for the flags in
// mayBeEmpty. The error never includes a value, because the value may be a password.
func Check(flags *pflag.FlagSet, mayBeEmpty ...string) (err error) {
	if names := Overridden(flags); len(names) > 0 {
		return fmt.Errorf("%s was given more than once with different values; it takes only one", spelling(flags.Lookup(names[0])))
	}
	flags.Visit(func(f *pflag.Flag) {
		if isEmpty(f.Value) && !slices.Contains(mayBeEmpty, f.Name) {
			err = fmt.Errorf("%s must not have an empty value; give a value or omit the option", spelling(f))
		}
	})
	return err
}

func isEmpty(v pflag.Value) bool {
	if list, ok := v.(pflag.SliceValue); ok {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}
	return v.String() == ""
}

func spelling(f *pflag.Flag) string {
	if f.Shorthand == "" {
		return "--" + f.Name
	}
	return "--" + f.Name + " (-" + f.Shorthand + ")"
}
