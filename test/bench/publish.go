package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Publish writes the results of RunTable and RunCurves to benchmarks.md and saves the plots under docs.
func Publish(docs string, table, curves *Report) error {
	if err := checkComplete(table, curves); err != nil {
		return err
	}
	table, curves = table.withoutBefore(), curves.withoutBefore()
	sections := map[string]string{
		"setup":    table.setup() + table.sampling(),
		"table":    table.Table(),
		"limits":   fmt.Sprintf("In the same run, %s.\n\n%s", table.Limits, table.boundsTable()),
		"estimate": table.estimateTable(),
		"curves": curves.setup() + fmt.Sprintf("- **Samples:** 1 per point, with %g s of load. A broker has %g s to grow from one point to the next.\n",
			curves.Duration.Seconds(), curves.StepLimit.Seconds()),
	}
	files := map[string]string{}
	for _, curve := range Curves() {
		sections[curve] = curves.curveSection(curve)
		files[imagePath(curve)] = curves.plot(curve).svg()
	}
	return write(docs, sections, files)
}

// PublishProtocols updates only the table for AMQP 1.0, MQTT and STOMP in benchmarks.md.
func PublishProtocols(docs string, r *Report) error {
	if err := r.checkSamples(ProtocolWorkloads(0)); err != nil {
		return err
	}
	r = r.withoutBefore()
	return write(docs, map[string]string{"protocols": r.setup() + r.sampling() + "\n" + r.Table()}, map[string]string{})
}

// withoutBefore returns a copy of r without the baseline build given by the -before flag. The documentation shows only the current build.
func (r *Report) withoutBefore() *Report {
	current := *r
	current.Brokers = slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool { return b.ID == IDBefore })
	return &current
}

// write replaces the named sections of benchmarks.md and saves the given files next to that page.
func write(docs string, sections, files map[string]string) error {
	const page = "benchmarks.md"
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

// checkComplete fails if a report comes from a partial or interrupted run, so that such results stay out of the documentation.
func checkComplete(table, curves *Report) error {
	if err := table.checkSamples(Workloads(0)); err != nil {
		return err
	}
	for _, curve := range Curves() {
		if len(curves.points(IDWarren, curve)) == 0 {
			return fmt.Errorf("the curves run has no valid point of the %s curve on %s; publish a complete run", curve, IDWarren)
		}
	}
	return nil
}

func (r *Report) checkSamples(workloads []Workload) error {
	for _, broker := range []string{IDRabbitMQ, IDWarren} {
		for _, w := range workloads {
			want := w.samples(r.Rounds)
			if s := r.summary(broker, w.Name, cpuPerMessage); w.runsOn(broker) && (s.valid == 0 || s.valid+s.failed < want) {
				return fmt.Errorf("the %s run has %d of %d samples of workload %s on %s; publish a complete run", r.Mode, s.valid, want, w.Name, broker)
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
