package node

import "fmt"

// Origin identifies the source of a setting, for use in error messages.
type Origin struct {
	Name    string // the key, variable or flag
	Place   string // file and line, or the RABBITMQ_* variable that set the key; "" for other sources
	Default bool   // true if the operator has not configured the setting
}

// Prefix names the setting at the start of an error, as in "warren.conf:3: frame_max".
func (o Origin) Prefix() string {
	if o.Place != "" {
		return o.Place + ": " + o.Name
	}
	return o.String()
}

// String names the setting inside a sentence, as in "frame_max (warren.conf:3)".
func (o Origin) String() string {
	switch {
	case o.Default:
		return o.Name + " (default value)"
	case o.Place != "":
		return o.Name + " (" + o.Place + ")"
	}
	return o.Name
}

func (c *Config) origin(flag string) Origin {
	if o, ok := c.Origins[flag]; ok {
		return o
	}
	return Origin{Name: "--" + flag}
}

// invalid returns an error about the setting with the given flag name.
func (c *Config) invalid(flag, format string, args ...any) error {
	return fmt.Errorf("%s: %w", c.origin(flag).Prefix(), fmt.Errorf(format, args...))
}
