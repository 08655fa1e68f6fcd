package definitions

// ParseTyped decodes a table that TypedArguments has encoded. Decimals have the type topology.Decimal.
func ParseTyped(typed map[string]any) (map[string]any, error) {
	table, err := decodeTyped(typed)
	if err != nil {
		return nil, err
	}
	return table.(map[string]any), nil
}
