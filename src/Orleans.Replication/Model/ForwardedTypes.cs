using System.Runtime.CompilerServices;
using Orleans.Replication.Tables;

// A silo of an earlier release names this assembly when it sends such an exception.
[assembly: TypeForwardedTo(typeof(UnreadableStateException))]
