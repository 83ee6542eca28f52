package migrate

import "testing"

func TestSecretGetsItsValueFromEnvFilesOfIncludedProject(t *testing.T) {
	const secret = "secrets: {password: {environment: WEFT_TEST_SECRET}}\n"
	for project, want := range (texts{
		"include: [db/compose.yaml]":                                   "beside",
		"include: ['${PART:-db}/compose.yaml']":                        "beside",
		"include: [db/outer.yaml]":                                     "beside",
		"include: [{path: db/compose.yaml, env_file: a.env}]":          "a",
		"include: [{path: db/compose.yaml, env_file: [a.env, b.env]}]": "ab",
		"include: [{path: [db/compose.yaml], project_directory: far}]": "far",
		"include: [{path: db/outer.yaml, env_file: a.env}]":            "a",
		"include: [{path: db/compose.yaml, env_file: /dev/null}]":      "",
		"include: [db/empty.yaml]\n" + secret:                          "",
		"include: [compose.yaml, 'oci://registry.test/db', {}]":        "",
	}) {
		enterProject(t, texts{
			"compose.yaml": project, "db/compose.yaml": secret, "db/outer.yaml": "include: [compose.yaml]", "db/empty.yaml": "",
			"db/.env": "WEFT_TEST_SECRET=beside", "far/.env": "WEFT_TEST_SECRET=far",
			"a.env": "WEFT_TEST_SECRET=a", "b.env": "WEFT_TEST_SECRET=${WEFT_TEST_SECRET}b",
		})
		p := Plan{options: Options{Env: noEnv}, files: projectFiles{base: []string{"compose.yaml"}}}
		got, _ := p.variableOf(serviceFile{Environment: "WEFT_TEST_SECRET", kind: "secret", name: "password"})
		if got != want {
			t.Errorf("%q: got %q, want %q", project, got, want)
		}
	}
}
