package ctl

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/xslices"
)

// listing describes the source and the columns of a list command.
type listing struct {
	path     func(c *call, args []string) []string // path segments under /api
	fetch    func(c *call) ([]row, error)          // if set, fetches the rows instead of path and query, for listings that need several requests
	defaults []string                              // the default columns; if nil, all columns are always shown
	query    func(asked []string) string           // if set, builds the query string for the requested columns
	banner   func(c *call, args []string)
	from     map[string]string         // maps a column name to its API field name, if the two differ
	keep     func(c *call, r row) bool // optional row filter
	shape    func(r row)               // post-processes a row
	headless bool                      // omit the table header
}

// lists turns c into a command that prints this listing. If the columns are selectable, the command takes their names as arguments.
func (l listing) lists(c command) *command {
	if l.defaults != nil {
		c.maxArgs = -1
	}
	c.run = func(c *call, args []string) error { return l.run(c, args) }
	return &c
}

func (l listing) run(c *call, args []string) error {
	columns := c.command.columns
	if l.defaults != nil {
		columns = l.defaults
		if len(args) > 0 {
			columns = strings.FieldsFunc(strings.Join(args, " "), func(r rune) bool { return r == ' ' || r == ',' })
		}
	}
	unknown := xslices.Filter(columns, func(column string) bool { return !slices.Contains(c.command.columns, column) })
	if unknown != nil {
		return misuse("Info key(s) " + strings.Join(unknown, ",") + " are not supported")
	}
	if l.banner != nil {
		l.banner(c, args)
	}
	rows, err := l.find(c, args, columns)
	if err != nil {
		return err
	}
	c.noHeaders = c.noHeaders || l.headless
	return c.out.rows(columns, rows)
}

func (l listing) get(c *call, args, columns []string) ([]row, error) {
	if l.fetch != nil {
		return l.fetch(c)
	}
	path, query := l.path(c, args), ""
	if l.query != nil {
		query = l.query(columns)
	}
	var found []row
	if err := c.node.Get(c.ctx, control.Path(path...)+query, &found); err != nil {
		switch {
		case slices.Contains(path, c.vhost):
			err = orMissing(err, noVHost(c.vhost))
		case path[0] == "users" && len(path) > 1:
			err = orMissing(err, noUser(path[1]))
		}
		return nil, err
	}
	return found, nil
}

func (l listing) find(c *call, args, columns []string) ([]row, error) {
	found, err := l.get(c, args, columns)
	if err != nil {
		return nil, err
	}
	rows := found[:0]
	for _, r := range found {
		for column, name := range l.from {
			r[column] = r[name]
		}
		if l.shape != nil {
			l.shape(r)
		}
		if l.keep == nil || l.keep(c, r) {
			rows = append(rows, r)
		}
	}
	return rows, nil
}

func at(segments ...string) func(*call, []string) []string {
	return func(*call, []string) []string { return segments }
}

func inVHost(segment string) func(*call, []string) []string {
	return func(c *call, _ []string) []string { return []string{segment, c.vhost} }
}

// bannerFunc returns a function that prints a banner. The optional callback supplies the format arguments.
func bannerFunc(format string, of func(*call, []string) []any) func(*call, []string) {
	return func(c *call, args []string) {
		if of == nil {
			c.out.banner("%s", format)
			return
		}
		c.out.banner(format, of(c, args)...)
	}
}

func itsVHost(c *call, _ []string) []any   { return []any{c.vhost} }
func itsUser(_ *call, args []string) []any { return []any{args[0]} }
func columns(names string) []string        { return strings.Fields(names) }

// asJSON returns a function that replaces a column with its JSON encoding.
func asJSON(column string) func(row) {
	return func(r row) {
		if b, err := encode(r[column]); err == nil {
			r[column] = string(b)
		}
	}
}
