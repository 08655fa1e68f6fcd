package amqp10

import "github.com/warrenmq/warren/broker/wire10"

// filterCapabilities are offered on every consumer's link. RabbitMQ offers them only on streams.
var filterCapabilities = []wire10.Symbol{"AMQP_FILTEX_PROP_V1_0", "AMQP_FILTEX_SQL_V1_0"}

// The functions in this file apply the filters that select messages. See sourceFilters.

func applySelector(p *sourcePlan, value any) error {
	var ok bool
	if p.options.Filters.Selector, ok = value.(string); !ok {
		return linkErrorf(wire10.InvalidField, "a selector must be a string")
	}
	return p.checkFilters()
}

func applySQLFilter(p *sourcePlan, value any) error {
	p.options.Filters.SQL, _ = value.(string)
	if p.options.Filters.SQL == "" {
		return linkErrorf(wire10.InvalidField, "a SQL filter must be a string that is not empty")
	}
	return p.checkFilters()
}

func applyPropertiesFilter(p *sourcePlan, value any) error {
	p.options.Filters.Properties = wire10.AppendValue(nil, value)
	return p.checkFilters()
}

func applyApplicationPropertiesFilter(p *sourcePlan, value any) error {
	p.options.Filters.ApplicationProperties = wire10.AppendValue(nil, value)
	return p.checkFilters()
}

// checkFilters validates the source's filters. It runs before any queue is declared for the link.
func (p *sourcePlan) checkFilters() error {
	if err := p.options.Filters.Check(); err != nil {
		return linkErrorf(wire10.InvalidField, "%v", err)
	}
	return nil
}

// applyNoLocal records that the no-local filter is present and ignores its value. Later, resolveTopic applies or rejects the filter.
func applyNoLocal(p *sourcePlan, _ any) error {
	p.noLocal = true
	return nil
}
