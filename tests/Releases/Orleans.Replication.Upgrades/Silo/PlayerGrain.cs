using Orleans;
using Orleans.Runtime;

namespace UpgradeSilo;

/// <summary>Release 3 inserts a value. It reads each stored win as a draw, and the other releases misread its wins.</summary>
public enum GameResult
{
    Lost,
#if VERSION_3
    Drawn,
#endif
    Won,
    Cancelled,
}

/// <summary>An ordinary grain with grain storage.</summary>
public interface IPlayerGrain : IGrainWithStringKey
{
    Task Win(int game);

    /// <summary>Returns the stored games, such as "1:Won,2:Won".</summary>
    Task<string> Read();
}

/// <summary>Release 2 adds <c>LastGame</c>, which is safe.</summary>
[GenerateSerializer, Alias("Upgrades.Player")]
public sealed class Player
{
    [Id(0)]
    public Dictionary<int, GameResult> Games { get; set; } = [];

#if VERSION_2
    [Id(1)]
    public int LastGame { get; set; }
#endif
}

/// <inheritdoc cref="IPlayerGrain"/>
public sealed class PlayerGrain([PersistentState("player")] IPersistentState<Player> player) : Grain, IPlayerGrain
{
    public async Task Win(int game)
    {
        // A failed write may have left its game in memory.
        await player.ReadStateAsync();
        player.State.Games[game] = GameResult.Won;
#if VERSION_2
        player.State.LastGame = game;
#endif
        await player.WriteStateAsync();
    }

    public async Task<string> Read()
    {
        await player.ReadStateAsync();
        return string.Join(',', player.State.Games.Select(game => $"{game.Key}:{game.Value}"));
    }
}
