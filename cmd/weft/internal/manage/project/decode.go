package project

import (
	yaml12 "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"
)

// decodeFile reads the text of a user's Compose file into a value with JSON tags. It reports no error, because Compose
// reports a file that it cannot parse.
//
// The decoder for JSON tags follows YAML 1.1, in which names such as n, y and off are booleans. Compose takes them for
// text, and so does the first decoder, whose encoder puts them in quotes.
func decodeFile(text string, into any) {
	var values any
	if yaml12.Unmarshal([]byte(text), &values) != nil {
		return
	}
	quoted, _ := yaml12.Marshal(values) // What has been decoded can be encoded.
	_ = yaml.Unmarshal(quoted, into)
}
