using Orleans.Replication.Testing;
using Xunit;

public sealed class StateContractTests
{
    // Fails after an edit of a state class that would misread stored states. A safe edit updates the file: check it in.
    [Fact]
    public void Stored_states_stay_readable() => StateContracts.Verify(Silo.Configure, "StateContracts.txt");
}
