package preflight

// Settings returns every setting that Keys reports, for the documentation.
func Settings() map[string]string {
	settings := map[string]string{}
	for _, k := range stateKeys {
		settings[k.key] = k.value
	}
	return settings
}
