namespace Orleans.Replication.Cli.Tests.Sql;

public sealed class SqlTextTests
{
    [Theory]
    [InlineData("a; b;", "a|b")]
    [InlineData("a ';''' \"x;\"\"\"; b", "a ';''' \"x;\"\"\"|b")]
    [InlineData(@"a E'\';'; b '\'; c", @"a E'\';'|b '\'|c")]
    [InlineData("a $x$;$$;$x$; b $$;$$", "a $x$;$$;$x$|b $$;$$")]
    [InlineData("a -- ;\n; /* ; /* ; */ ; */ b; -- end", "a -- ;|/* ; /* ; */ ; */ b")]
    [InlineData(" ; ;", "")]
    public void A_semicolon_in_a_text_or_a_comment_ends_no_statement(string sql, string statements) =>
        Assert.Equal(statements, string.Join('|', SqlText.Split(sql)));

    [Theory]
    [InlineData("FROM Cart . \"items\"", true)]
    [InlineData("FROM cart, items", false)]
    [InlineData("SELECT 'cart.items'", false)]
    public void A_qualified_name_is_found_only_outside_texts(string sql, bool isFound) =>
        Assert.Equal(isFound, SqlText.Qualifies(sql, "cart", "items"));
}
