// Package dashboards tests dashboards and alert rules against a live cluster: Warren's own under deploy/, and
// RabbitMQ's, whose selectors are listed in testdata.
//
// It is a separate module so that the product does not depend on the Prometheus parser.
package dashboards
