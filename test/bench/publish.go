//go:build linux

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// SampleDuration is the default duration of a sample of TableWorkloads, and the shortest that Publish accepts.
const SampleDuration = 10 * time.Second

const (
	mainPage  = "benchmarks.md"       // one run of TableWorkloads
	extraPage = "benchmarks-extra.md" // the runs of the other modes
)

// Publish replaces all generated results in benchmarks.md with one run of TableWorkloads.
func Publish(docs string, r *Report) error {
	r = r.withoutBefore()
	if err := r.checkPublishable(); err != nil {
		return err
	}
	steady := r.only(part{Local, 0})
	return write(docs, mainPage, map[string]string{
		"setup":    r.setup() + r.sampling(),
		"slower":   r.slower(),
		"patterns": r.tables(slices.DeleteFunc(r.parts(Local, Single), func(p part) bool { return p.clients == 0 })),
		"cloud":    r.delays() + r.tables(r.parts(Cloud)),
		"table":    steady.Table(),
		"limits":   fmt.Sprintf("In the same run, %s.\n\n%s", r.Limits, steady.boundsTable()),
		"estimate": steady.estimateTable(),
	}, map[string]string{})
}

// PublishCurves writes the results of RunCurves to the documentation and saves the plots under docs.
func PublishCurves(docs string, curves *Report) error {
	for _, curve := range Curves() {
		if len(curves.points(IDWarren, curve)) == 0 {
			return fmt.Errorf("the curves run has no valid point of the %s curve on %s; publish a complete run", curve, IDWarren)
		}
	}
	curves = curves.withoutBefore()
	sections := map[string]string{
		"curves": curves.setup() + fmt.Sprintf("- **Samples:** 1 per point, with %g s of load. A broker has %g s to grow from one point to the next.\n",
			curves.Duration.Seconds(), curves.StepLimit.Seconds()),
	}
	files := map[string]string{}
	for _, curve := range Curves() {
		sections[curve] = curves.curveSection(curve)
		files[imagePath(curve)] = curves.plot(curve).svg()
	}
	return write(docs, extraPage, sections, files)
}

// PublishProtocols updates only the table for AMQP 1.0, MQTT and STOMP in the documentation.
func PublishProtocols(docs string, r *Report) error {
	if err := r.checkSamples(part{}, ProtocolWorkloads(0), IDRabbitMQ, IDWarren); err != nil {
		return err
	}
	r = r.withoutBefore()
	return write(docs, extraPage, map[string]string{"protocols": r.setup() + r.sampling() + "\n" + r.Table()}, map[string]string{})
}

// withoutBefore returns a copy of r without the baseline build given by the -before flag. The documentation shows only the current build.
func (r *Report) withoutBefore() *Report {
	current := *r
	current.Brokers = slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool { return b.ID == IDBefore })
	current.Samples = slices.DeleteFunc(slices.Clone(r.Samples), func(s Result) bool { return s.Broker == IDBefore })
	return &current
}

// write replaces the named sections of a page and saves the given files next to that page.
func write(docs, page string, sections, files map[string]string) error {
	text, err := os.ReadFile(filepath.Join(docs, page))
	if err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	if files[page], err = fillSections(string(text), sections); err != nil {
		return fmt.Errorf("publish to %s: %w", page, err)
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(docs, name), []byte(content), 0o644); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	return nil
}

// checkPublishable keeps short samples and partial tables out of the documentation. A run needs the steady workloads and the patterns with
// one client in the Local setup. Every other table is either complete or absent.
func (r *Report) checkPublishable() error {
	if r.Duration < SampleDuration {
		return fmt.Errorf("the run has samples of %v; publish a run with at least %v", r.Duration, SampleDuration)
	}
	for _, p := range append([]part{{Local, 0}, {Local, 1}}, r.parts(Setups()...)...) {
		if err := r.checkSamples(p, TableWorkloads(0), IDClassic, IDRabbitMQ, IDWarren); err != nil {
			return err
		}
	}
	return nil
}

// checkSamples fails if a part lacks samples. A workload that RabbitMQ fails repeatedly is a result, which the table shows as "failed".
func (r *Report) checkSamples(p part, workloads []Workload, brokers ...string) error {
	r = r.only(p)
	for _, broker := range brokers {
		for _, w := range workloads {
			if w.Clients != p.clients || !w.runsOn(broker) || !w.runsIn(p.setup, broker) {
				continue
			}
			s, want := r.summary(broker, w.Name, cpuPerMessage), w.samples(r.Rounds)
			if conclusive := s.valid > 0 || (s.failed >= maxAttempts && broker != IDWarren); !conclusive || s.valid+s.failed < want {
				return fmt.Errorf("the %s run has %d of %d samples of workload %s on %s (%s); complete it with -resume", r.Mode, s.valid, want, w.Name, broker, p)
			}
		}
	}
	return nil
}

func (r *Report) sampling() string {
	return fmt.Sprintf("- **Samples:** %d per broker and workload, each with %g s of load.\n", r.Rounds, r.Duration.Seconds())
}

func (r *Report) setup() string {
	var versions []string
	for _, b := range r.Brokers {
		versions = append(versions, b.Title+": "+b.Version)
	}
	return fmt.Sprintf("- **Date:** %s.\n- **Machine:** %s.\n- **Versions:** %s.\n", r.Date.UTC().Format("2006-01-02"), r.Machine, strings.Join(versions, "; "))
}

// fillSections replaces the text between the two markers of each named section.
func fillSections(page string, sections map[string]string) (string, error) {
	for name, content := range sections {
		begin, end := "<!-- begin generated: "+name+" -->", "<!-- end generated: "+name+" -->"
		before, rest, _ := strings.Cut(page, begin)
		_, after, found := strings.Cut(rest, end)
		if !found {
			return "", fmt.Errorf("section %s is missing; add the lines %s and %s", name, begin, end)
		}
		page = before + begin + "\n\n" + content + "\n" + end + after
	}
	return page, nil
}
