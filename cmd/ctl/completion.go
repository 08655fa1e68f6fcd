package ctl

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/xslices"
)

// completionTime limits how long tab completion waits for the node.
const completionTime = 2 * time.Second

// completions registers the completion functions of the global flags.
func (t *Tool) completions(root *cobra.Command) {
	for flag, kind := range map[string]string{"vhost": "vhost", "node": "node"} {
		_ = root.RegisterFlagCompletionFunc(flag, func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return completable(t.known(kind, nil, "")), cobra.ShellCompDirectiveNoFileComp
		})
	}
	_ = root.RegisterFlagCompletionFunc("formatter", cobra.FixedCompletions(
		[]string{"table", "pretty_table", "json", "csv", "erlang"}, cobra.ShellCompDirectiveNoFileComp))
}

// placeholder matches an argument in a usage line, such as <username>.
var placeholder = regexp.MustCompile(`<([^>]+)>`)

// completer returns a command's tab completion function, which picks suggestions by the placeholder in the usage line, such as <username>.
func (t *Tool) completer(c *command) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
		kinds := c.arguments()
		if len(kinds) == 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		kind := kinds[min(len(args), len(kinds)-1)]
		if strings.Contains(kind, "file") {
			return nil, cobra.ShellCompDirectiveDefault
		}
		return completable(t.known(kind, c, begun)), cobra.ShellCompDirectiveNoFileComp
	}
}

// completable drops names with control characters from the suggestions, because the shell would print them raw or split the name.
func completable(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.ContainsFunc(name, isControl) })
}

// arguments returns the placeholders of the positional arguments.
func (c *command) arguments() []string {
	use := regexp.MustCompile(`--?[a-z-]+[ =]"?<[^>]*>|\[--?[^\]]*\]`).ReplaceAllString(c.use, "")
	return xslices.Map(placeholder.FindAllStringSubmatch(use, -1), func(m []string) string { return m[1] })
}

// known fetches the object names of the given kind, filtered by the prefix typed so far. It returns nil on a timeout.
func (t *Tool) known(kind string, c *command, begun string) []string {
	path := map[string][]string{
		"username": {"users"}, "vhost": {"vhosts"}, "queue": {"queues", t.vhost}, "queue_name": {"queues", t.vhost}, "stream": {"queues", t.vhost},
		"node": {"nodes"}, "existing_cluster_member_node": {"nodes"}, "exchange": {"exchanges", t.vhost}, "connection pid": {"connections"},
	}[kind]
	switch {
	case kind == "column":
		return c.columns
	case kind == "name" && c != nil && strings.HasPrefix(c.name(), "clear_policy"):
		path = []string{"policies", t.vhost}
	case kind == "tag" && c != nil && c.name() == "set_user_tags":
		return []string{"administrator", "monitoring", "policymaker", "management", "standby"}
	}
	if path == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), completionTime)
	defer cancel()
	node, err := t.find()
	if err != nil {
		return nil
	}
	if path[0] == "queues" {
		return manyNames(ctx, node, control.Path(path...), begun)
	}
	names, _ := (&nodeAPI{Client: node, ctx: ctx}).names(path...) // nil on an error
	slices.Sort(names)
	return names
}

// manyNames returns the names with the given prefix, for tab completion. From a long list, it returns only the first 100 and the last 100
// in sort order. The shell completes the longest common prefix, which is the same for this subset as for the full list.
func manyNames(ctx context.Context, node *control.Client, path, begun string) (names []string) {
	query := url.Values{
		"columns": {"name"}, "disable_stats": {"true"}, "sort": {"name"}, "page": {"1"}, "page_size": {"100"},
		"name": {"^" + regexp.QuoteMeta(begun)}, "use_regex": {"true"},
	}
	for _, reverse := range []string{"false", "true"} {
		query.Set("sort_reverse", reverse)
		var page struct {
			Pages int `json:"page_count"`
			Items []struct{ Name string }
		}
		if err := node.Get(ctx, path+"?"+query.Encode(), &page); err != nil {
			return nil
		}
		for _, q := range page.Items {
			names = append(names, q.Name)
		}
		if page.Pages <= 1 {
			break
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
