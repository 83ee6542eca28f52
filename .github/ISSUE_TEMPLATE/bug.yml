name: Something does not work
description: An error, or traffic that does not arrive
body:
  - type: markdown
    attributes:
      value: >-
        `weft doctor` and `weft explain FROM TO` find the usual causes. Report a vulnerability in
        private, under **Security**.
  - type: textarea
    id: what
    attributes:
      label: What you did, and what happened
      description: The commands or the Compose file, their output, and what you expected.
    validations:
      required: true
  - type: textarea
    id: support
    attributes:
      label: The archive of weft support
      description: >-
        Run `weft support --mask` as root on each host involved, and drop the archive here. It has no
        secrets, and `--mask` hides MAC and public addresses. Look through it first: an issue is
        public. If the command fails, paste its error and the output of `docker version`.
    validations:
      required: true
