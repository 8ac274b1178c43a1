name: Bug
description: Something does not work as documented.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: "Is it a message in the log? Look for its text in docs/repair/alarms.md first. Report vulnerabilities in private: see SECURITY.md."
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: reproduce
    attributes:
      label: How can we reproduce it?
      description: The smallest code and configuration that show it.
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: Lines of Orleans.Replication, from all silos if possible. Remove secrets.
      render: text
  - type: input
    id: version
    attributes:
      label: Version or commit, .NET version, operating system
    validations:
      required: true
  - type: checkboxes
    id: loss
    attributes:
      label: Data
      options:
        - label: An acknowledged write was lost, applied twice, or a linearizable read was wrong.
