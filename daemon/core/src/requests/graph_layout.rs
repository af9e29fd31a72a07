//! Computes the positions of a graph's nodes in columns and rows, so that edges lead from left to right and rarely cross
//! (Sugiyama's method). The result is deterministic.
//!
//! 1. **Columns.** A node is one column to the right of its rightmost predecessor. A node without predecessors is directly to
//!    the left of its first successor.
//! 2. **Order.** An edge across several columns gets a position in each column between its ends. The columns are sorted
//!    repeatedly, from left to right and back, by the mean position of each node's neighbours. The order with the fewest
//!    crossings is used.
//! 3. **Rows.** Each node is as close to the rows of its neighbours as the order allows.
//!
//! Unconnected parts of the graph are placed below each other. Apart from sorting, the time is proportional to the number of
//! nodes and edges.

use itertools::Itertools;
use std::collections::BTreeMap;

/// The positions of nodes and edges.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    /// Number of columns.
    pub columns: usize,
    /// Number of rows.
    pub rows: usize,
    /// The position of each node. All positions are different.
    pub cells: Vec<Cell>,
    /// For each edge, its row in each column between its ends. No node has such a position. Empty for an edge that is drawn as
    /// a straight line: to the next column, backwards, or one of the longest if there are too many long ones.
    pub bends: Vec<Vec<usize>>,
}

/// A position, counted from the top left.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the names explain the fields")]
pub struct Cell {
    pub column: usize,
    pub row: usize,
}

/// Number of times that the columns are sorted.
const SWEEPS: usize = 8;

/// Number of times that nodes are aligned with their neighbours.
const ALIGNMENTS: usize = 4;

/// Maximum number of positions for long edges, as a multiple of the number of edges. Without a limit, a graph of `n` nodes
/// could need `n³`.
const BENDS_PER_EDGE: usize = 8;

/// Mean rows are integers in units of 1/64 row.
const SCALE: i64 = 64;

/// Computes the layout of a graph. Its nodes are the numbers below `count`; an edge consists of a node and its successor. Edges
/// that form a cycle cannot all lead to the right: at least one of them leads backwards.
pub fn lay_out(count: usize, edges: &[(usize, usize)]) -> Layout {
    let mut all_links = Links::new(count);
    edges.iter().for_each(|(from, to)| all_links.add(*from, *to));
    let order = topological_order(&all_links);
    let mut rank = vec![0; count];
    order.iter().enumerate().for_each(|(at, node)| rank[*node] = at);
    let is_forward = |(from, to): (usize, usize)| rank[from] < rank[to];
    let mut forward_links = Links::new(count);
    edges.iter().filter(|edge| is_forward(**edge)).for_each(|(from, to)| forward_links.add(*from, *to));
    let columns = columns(&forward_links, &order);

    let mut layout = Layout { cells: vec![Cell::default(); count], bends: vec![Vec::new(); edges.len()], ..Layout::default() };
    let mut part_of = vec![usize::MAX; count];
    let parts = all_links.parts(&mut part_of);
    let mut edges_of = vec![Vec::new(); parts.len()];
    for (index, edge) in edges.iter().enumerate().filter(|(_, edge)| is_forward(**edge)) {
        edges_of[part_of[edge.0]].push((index, *edge));
    }
    for (nodes, edges) in parts.iter().zip(edges_of) {
        let mut part = Part::new(nodes, &edges, &columns);
        part.sort();
        let (rows, height) = part.rows();
        for (vertex, node) in nodes.iter().enumerate() {
            layout.cells[*node] = Cell { column: columns[*node], row: layout.rows + rows[vertex] };
        }
        for (edge, vertices) in part.bends {
            layout.bends[edge] = vertices.map(|vertex| layout.rows + rows[vertex]).collect();
        }
        layout.rows += height;
    }
    layout.columns = columns.iter().max().map_or(0, |last| last + 1);
    layout
}

/// Sorts the nodes so that each one follows its predecessors, except for some edges of cycles. This is the reverse of the order
/// in which a depth-first search leaves the nodes: it leaves a node after all its successors, unless a successor is also a
/// predecessor on the current path.
fn topological_order(links: &Links) -> Vec<usize> {
    let count = links.after.len();
    let mut is_visited = vec![false; count];
    let mut order = Vec::with_capacity(count);
    // The current path. For each node, the number of successors that were already tried.
    let mut path: Vec<(usize, usize)> = Vec::new();
    for first in 0..count {
        if std::mem::replace(&mut is_visited[first], true) {
            continue;
        }
        path.push((first, 0));
        while let Some((node, tried)) = path.last_mut() {
            if let Some(after) = links.after[*node].get(*tried) {
                *tried += 1;
                if !std::mem::replace(&mut is_visited[*after], true) {
                    path.push((*after, 0));
                }
            } else {
                order.push(*node);
                path.pop();
            }
        }
    }
    order.reverse();
    order
}

fn columns(forward_links: &Links, order: &[usize]) -> Vec<usize> {
    let Links { before, after } = forward_links;
    let mut columns = vec![0; order.len()];
    for node in order {
        columns[*node] = before[*node].iter().map(|before| columns[*before] + 1).max().unwrap_or(0);
    }
    for node in order.iter().filter(|node| before[**node].is_empty()) {
        columns[*node] = after[*node].iter().map(|after| columns[*after] - 1).min().unwrap_or(0);
    }
    columns
}

/// The predecessors and successors of each node.
#[derive(Debug, Clone)]
struct Links {
    before: Vec<Vec<usize>>,
    after: Vec<Vec<usize>>,
}

impl Links {
    fn new(count: usize) -> Self {
        Self { before: vec![Vec::new(); count], after: vec![Vec::new(); count] }
    }

    fn add(&mut self, from: usize, to: usize) {
        self.after[from].push(to);
        self.before[to].push(from);
    }

    /// Returns the connected parts in the order of their first nodes, and sets the part of each node.
    fn parts(&self, part_of: &mut [usize]) -> Vec<Vec<usize>> {
        let mut parts = Vec::new();
        for first in 0..part_of.len() {
            if part_of[first] != usize::MAX {
                continue;
            }
            part_of[first] = parts.len();
            let mut part = vec![first];
            let mut next = 0;
            while let Some(node) = part.get(next).copied() {
                next += 1;
                for near in self.before[node].iter().chain(&self.after[node]) {
                    if part_of[*near] == usize::MAX {
                        part_of[*near] = parts.len();
                        part.push(*near);
                    }
                }
            }
            parts.push(part);
        }
        parts
    }
}

/// A connected part of a graph. Its vertices are its nodes, in their order, followed by the positions of long edges. Its links
/// connect neighbouring columns.
struct Part {
    links: Links,
    /// The vertices of each column from top to bottom.
    columns: Vec<Vec<usize>>,
    /// The index of each vertex in its column.
    index_in_column: Vec<usize>,
    /// The index of each edge, and its vertices between its ends: none (an empty range) if it leads to the next column. Some of
    /// the longest edges are left out if there are too many long ones.
    bends: Vec<(usize, std::ops::Range<usize>)>,
}

impl Part {
    fn new(nodes: &[usize], edges: &[(usize, (usize, usize))], column_of: &[usize]) -> Self {
        let vertices: BTreeMap<usize, usize> = nodes.iter().enumerate().map(|(vertex, node)| (*node, vertex)).collect();
        let length = |(from, to): (usize, usize)| column_of[to] - column_of[from];
        let mut columns = vec![Vec::new(); nodes.iter().map(|node| column_of[*node] + 1).max().unwrap_or(0)];
        nodes.iter().enumerate().for_each(|(vertex, node)| columns[column_of[*node]].push(vertex));
        let mut by_length = edges.to_vec();
        by_length.sort_by_key(|(_, edge)| length(*edge));
        let bends_max = edges.len() * BENDS_PER_EDGE;
        let mut count = nodes.len();
        let mut pairs = Vec::new();
        let mut bends = Vec::new();
        for (index, edge) in by_length {
            let own = count..count + length(edge) - 1;
            if own.end - nodes.len() > bends_max {
                break;
            }
            count = own.end;
            own.clone().zip(column_of[edge.0] + 1..).for_each(|(vertex, column)| columns[column].push(vertex));
            let path = std::iter::once(vertices[&edge.0]).chain(own.clone()).chain([vertices[&edge.1]]);
            pairs.extend(path.clone().zip(path.skip(1)));
            bends.push((index, own));
        }
        let mut links = Links::new(count);
        pairs.into_iter().for_each(|(from, to)| links.add(from, to));
        let mut part = Self { links, columns, index_in_column: vec![0; count], bends };
        part.update_indexes();
        part
    }

    /// Updates `index_in_column` from `columns`.
    fn update_indexes(&mut self) {
        for column in &self.columns {
            column.iter().enumerate().for_each(|(index, vertex)| self.index_in_column[*vertex] = index);
        }
    }

    /// Sorts the vertices of each column. Uses the order with the fewest crossings that it finds.
    fn sort(&mut self) {
        let mut best = (self.crossings(), self.columns.clone());
        for sweep in 0..SWEEPS {
            if best.0 == 0 {
                break;
            }
            let is_back = sweep % 2 == 1;
            let near = if is_back { &self.links.after } else { &self.links.before };
            for step in 1..self.columns.len() {
                let column = if is_back { self.columns.len() - 1 - step } else { step };
                let index_in_column = &mut self.index_in_column;
                let row = |vertex: usize| index_in_column[vertex] as i64;
                self.columns[column].sort_by_cached_key(|vertex| mean(&near[*vertex], row).unwrap_or(row(*vertex) * SCALE));
                self.columns[column].iter().enumerate().for_each(|(index, vertex)| index_in_column[*vertex] = index);
            }
            let crossings = self.crossings();
            if crossings < best.0 {
                best = (crossings, self.columns.clone());
            }
        }
        self.columns = best.1;
        self.update_indexes();
    }

    /// Number of crossings.
    fn crossings(&self) -> u64 {
        let mut crossings = 0;
        for (column, next) in self.columns.iter().zip(self.columns.iter().skip(1)) {
            // A Fenwick tree that counts the ends of the previous edges by position.
            let mut ends = vec![0_u64; next.len() + 1];
            let mut so_far = 0;
            for vertex in column {
                let after = self.links.after[*vertex].iter();
                let mut indexes: Vec<usize> = after.map(|after| self.index_in_column[*after]).collect();
                indexes.sort();
                for index in indexes {
                    let mut at = index + 1;
                    let mut not_below = 0;
                    while at > 0 {
                        not_below += ends[at];
                        at &= at - 1;
                    }
                    crossings += so_far - not_below;
                    so_far += 1;
                    at = index + 1;
                    while at < ends.len() {
                        ends[at] += 1;
                        at += at & at.wrapping_neg();
                    }
                }
            }
        }
        crossings
    }

    /// The row of each vertex, and the number of rows.
    fn rows(&self) -> (Vec<usize>, usize) {
        let mut rows: Vec<i64> = self.index_in_column.iter().map(|index| *index as i64).collect();
        for alignment in 0..ALIGNMENTS {
            let is_back = alignment % 2 == 0;
            let near = if is_back { &self.links.after } else { &self.links.before };
            for step in 0..self.columns.len() {
                let column = &self.columns[if is_back { self.columns.len() - 1 - step } else { step }];
                let wanted =
                    column.iter().map(|vertex| mean(&near[*vertex], |vertex| rows[vertex]).unwrap_or(rows[*vertex] * SCALE));
                let fitted = rows_near(wanted);
                column.iter().zip(fitted).for_each(|(vertex, row)| rows[*vertex] = row);
            }
        }
        // Remove empty rows.
        let mut used = rows.clone();
        used.sort();
        used.dedup();
        let new_row = |row: &i64| used.binary_search(row).expect("`used` contains all rows");
        (rows.iter().map(new_row).collect(), used.len())
    }
}

/// The mean row of some vertices, multiplied by `SCALE`.
fn mean(vertices: &[usize], row: impl Fn(usize) -> i64) -> Option<i64> {
    let sum: i64 = vertices.iter().map(|vertex| row(*vertex) * SCALE).sum();
    (!vertices.is_empty()).then(|| sum.div_euclid(vertices.len() as i64))
}

/// Increasing rows that are as close as possible to the wanted ones (isotonic regression: if wanted rows are too close
/// together, neighbours form a block around their mean).
fn rows_near(wanted: impl Iterator<Item = i64>) -> Vec<i64> {
    let mut blocks: Vec<(i64, i64)> = Vec::new();
    for (index, wanted) in (0..).zip(wanted) {
        let (mut sum, mut count) = (wanted - index * SCALE, 1);
        let is_below = |last: &mut (i64, i64), mean: i64| last.0.div_euclid(last.1) > mean;
        while let Some(last) = blocks.pop_if(|last| is_below(last, sum.div_euclid(count))) {
            (sum, count) = (sum + last.0, count + last.1);
        }
        blocks.push((sum, count));
    }
    let starts = blocks.into_iter().flat_map(|(sum, count)| {
        let start = (sum.div_euclid(count) + SCALE / 2).div_euclid(SCALE);
        (0..count).map(move |_| start)
    });
    starts.zip(0..).map(|(start, index)| start + index).collect_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Draws a graph in the format `a>b b>c`. `-` is a position of a long edge.
    fn draw(text: &str) -> String {
        let mut names: Vec<&str> = text.split([' ', '>']).collect();
        names.sort_unstable();
        names.dedup();
        let index = |name: &str| names.binary_search(&name).unwrap();
        let edges: Vec<(usize, usize)> =
            text.split(' ').filter_map(|edge| edge.split_once('>')).map(|(a, b)| (index(a), index(b))).collect();
        let layout = lay_out(names.len(), &edges);
        let mut grid = vec![vec!["."; layout.columns]; layout.rows];
        layout.cells.iter().zip(&names).for_each(|(cell, name)| grid[cell.row][cell.column] = name);
        for (edge, bends) in edges.iter().zip(&layout.bends) {
            bends.iter().zip(layout.cells[edge.0].column + 1..).for_each(|(row, column)| grid[*row][column] = "-");
        }
        grid.iter().map(|row| row.join(" ")).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn graphs_are_drawn_as_expected() {
        for (graph, expect) in [
            ("a", "a"),
            ("a b>c", "a .\nb c"),
            ("a>b b>c c>d", "a b c d"),
            // Several successors, or predecessors, are centred on their common node.
            ("a>b a>c a>d", ". b\na c\n. d"),
            ("b>a c>a d>a", "b .\nc a\nd ."),
            // A node without predecessors is next to its successor.
            ("a>b b>c x>c", "a b .\n. x c"),
            // A long edge has a row without nodes.
            ("a>b b>c a>c", "a b .\n. - c"),
            // These would cross in the given order.
            ("a>y b>x", "a y\nb x"),
            ("a>z b>y c>x c>z", "a z\nc x\nb y"),
        ] {
            assert_eq!(draw(graph), expect, "{graph}");
        }
    }

    #[test]
    fn cycles_are_drawn_too() {
        assert_eq!(draw("a>b b>c c>a"), "a b c");
        assert_eq!(draw("a>a"), "a");
    }

    #[test]
    fn only_edges_of_a_cycle_lead_backwards() {
        for (edges, expect) in [
            (vec![(1, 2), (2, 1), (1, 0)], vec![1, 0, 1]),
            // One cycle is before the other.
            (vec![(0, 1), (1, 0), (2, 3), (3, 2), (3, 0)], vec![2, 3, 0, 1]),
        ] {
            let layout = lay_out(expect.len(), &edges);
            let columns: Vec<usize> = layout.cells.iter().map(|cell| cell.column).collect();
            assert_eq!(columns, expect, "{edges:?}");
        }
    }

    #[test]
    fn many_long_edges_need_few_positions() {
        let count = 3000;
        let edges: Vec<(usize, usize)> = (1..count).flat_map(|node| [(node - 1, node), (0, node)]).collect();
        let layout = lay_out(count, &edges);
        assert_eq!(layout.columns, count);
        let bends: usize = layout.bends.iter().map(Vec::len).sum();
        assert!(bends > 0 && bends <= edges.len() * BENDS_PER_EDGE, "{bends}");
    }

    fn graph() -> impl Strategy<Value = (usize, Vec<(usize, usize)>)> {
        (1..40_usize).prop_flat_map(|count| (Just(count), prop::collection::vec((0..count, 0..count), 0..60)))
    }

    proptest! {
        #[test]
        fn edges_lead_right_and_positions_are_unique((count, edges) in graph(), names in any::<u64>()) {
            // No cycles, and names that do not depend on the order.
            let name = |node: usize| node * (1 + names as usize % 40) % 41;
            let edges: Vec<(usize, usize)> =
                edges.iter().filter(|(a, b)| a != b).map(|(a, b)| (name(*a.min(b)), name(*a.max(b)))).collect();
            let layout = lay_out(41, &edges);
            let mut taken: Vec<Cell> = layout.cells.clone();
            for ((from, to), bends) in edges.iter().zip(&layout.bends) {
                let (from, to) = (layout.cells[*from], layout.cells[*to]);
                prop_assert!(from.column < to.column);
                prop_assert!(bends.is_empty() || bends.len() == to.column - from.column - 1);
                taken.extend(bends.iter().zip(from.column + 1..).map(|(row, column)| Cell { column, row: *row }));
            }
            prop_assert!(taken.iter().all(|cell| cell.column < layout.columns && cell.row < layout.rows));
            let positions = taken.len();
            taken.sort_unstable();
            taken.dedup();
            prop_assert_eq!(taken.len(), positions, "{} nodes", count);
        }

        #[test]
        fn parts_have_separate_rows((count, edges) in graph()) {
            // The graph may contain cycles.
            let layout = lay_out(count, &edges);
            let mut cells = layout.cells.clone();
            cells.sort_unstable();
            cells.dedup();
            prop_assert_eq!(cells.len(), count);
            let mut graph = Links::new(count);
            edges.iter().for_each(|(from, to)| graph.add(*from, *to));
            let parts = graph.parts(&mut vec![usize::MAX; count]);
            let spans: Vec<(usize, usize)> = parts.iter().map(|part| {
                let rows = || part.iter().map(|node| layout.cells[*node].row);
                (rows().min().unwrap(), rows().max().unwrap())
            }).collect();
            prop_assert!(spans.windows(2).all(|pair| pair[0].1 < pair[1].0), "{:?}", spans);
        }
    }
}
