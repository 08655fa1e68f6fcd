// Command latest runs all scenarios on Warren and on a RabbitMQ release newer than Debian's. The differences must match known.txt exactly.
//
//	make compat-latest
//
// Each known difference must be documented, unless Warren follows an even newer release. In that case, Scenario.Source cites the release.
// The -update flag regenerates known.txt. Review the changes before committing them.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/warrenmq/warren/test/compat/diff"
	"github.com/warrenmq/warren/test/compat/scenarios"
)

const (
	known   = "test/compat/latest/known.txt"
	workers = 8 // number of concurrent scenarios; each is mostly idle
)

func main() {
	prefix := flag.String("prefix", "", "where conda-forge's rabbitmq-server is installed")
	update := flag.Bool("update", false, "write what differs to "+known)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *prefix, *update)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, prefix string, update bool) (err error) {
	rabbit, end, err := diff.StartLatest(ctx, prefix)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, end()) }()
	warren, end2, _, err := diff.StartWarren(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, end2()) }()
	found := differences(ctx, diff.NewRunner(rabbit, warren))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if update {
		return os.WriteFile(known, []byte(text(found)), 0o644)
	}
	b, err := os.ReadFile(known)
	if err != nil {
		return err
	}
	return judge(found, sections(string(b)))
}

// differences returns the lines that differ between the brokers, keyed by scenario and queue kinds.
func differences(ctx context.Context, r *diff.Runner) map[string]string {
	found := make(map[string]string)
	var mu sync.Mutex
	try := func(sc *diff.Scenario) {
		kinds := make(map[string][]string) // maps each diff text to the queue kinds that produced it
		for kind, lines := range r.Differences(ctx, sc) {
			kinds[lines] = append(kinds[lines], string(kind))
		}
		mu.Lock()
		defer mu.Unlock()
		for lines, of := range kinds {
			slices.Sort(of)
			found[fmt.Sprintf("%s [%s]", sc.Name, strings.Join(of, ", "))] = lines
		}
	}
	together := make(chan *diff.Scenario)
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for sc := range together {
				try(sc)
			}
		})
	}
	var alone []*diff.Scenario
	for _, sc := range scenarios.All() {
		switch {
		case sc.Faults: // skip scenarios that kill nodes, because RabbitMQ runs as a single node
		case sc.Alone:
			alone = append(alone, &sc)
		default:
			together <- &sc
		}
	}
	close(together)
	all.Wait()
	for _, sc := range alone {
		try(sc)
	}
	return found
}

const mark = "## "

// text formats the differences as sections, sorted by name.
func text(found map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(found)) {
		fmt.Fprintf(&b, "%s%s\n%s\n", mark, name, found[name])
	}
	return b.String()
}

func sections(text string) map[string]string {
	all := make(map[string]string)
	for _, s := range strings.Split("\n"+text, "\n"+mark)[1:] {
		name, lines, _ := strings.Cut(s, "\n")
		all[name] = strings.TrimSuffix(lines, "\n")
	}
	return all
}

// judge returns an error unless the differences found are exactly the known ones.
func judge(found, known map[string]string) error {
	var wrong []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if found[name] != known[name] {
			wrong = append(wrong, fmt.Sprintf("%s%s\n%s\n  known:\n%s", mark, name, found[name], known[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if found[name] == "" {
			wrong = append(wrong, mark+name+"\n  no longer differs")
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%s\n%d scenarios differ otherwise than %s says", strings.Join(wrong, "\n"), len(wrong), "known.txt")
	}
	fmt.Printf("%d scenarios differ from the newer RabbitMQ, each as it is known to\n", len(found))
	return nil
}
