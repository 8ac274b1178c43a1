version: 2
updates:
  - package-ecosystem: nuget
    directory: /
    schedule:
      interval: weekly
    groups:
      orleans:
        patterns: ["Microsoft.Orleans.*"]
      dotnet:
        patterns: ["Microsoft.Extensions.*", "Microsoft.AspNetCore.*", "System.*"]
    ignore:
      # Each version of the consensus engine is checked against docs/internals/safety.md by hand.
      - dependency-name: DotNext.Net.Cluster
  - package-ecosystem: npm
    directory: /tests/Libraries/Orleans.Replication.Libp2p.Tests/Interop/js
    schedule:
      interval: monthly
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
