//! Rows in a temporary file of their own, which can outlive a statement and have several readers.

use crate::database::Scratch;
use futures_util::lock::Mutex;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, pack, unpack};

/// See the [module](self).
pub struct RowFile {
    scratch: Mutex<Box<dyn Scratch>>,
    /// The position of each block's first row, and the block's number in the file.
    blocks: Vec<(usize, usize)>,
    rows: usize,
}

/// Decodes the rows of a block.
pub(crate) fn unpack_rows(mut block: &[u8]) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    while !block.is_empty() {
        rows.push(unpack(&mut block)?);
    }
    Ok(rows)
}

impl RowFile {
    pub fn new(scratch: Box<dyn Scratch>) -> Self {
        Self { scratch: Mutex::new(scratch), blocks: Vec::new(), rows: 0 }
    }

    pub fn row_count(&self) -> usize {
        self.rows
    }

    pub fn block_count(&self) -> usize {
        self.blocks.len()
    }

    /// The memory that locates the blocks.
    pub fn index_bytes(&self) -> usize {
        size_of_val(&self.blocks[..])
    }

    /// Appends the first of these rows as a block of about this size, and returns their number. After an error the file is unchanged.
    pub async fn append_block(&mut self, rows: &[Row], bytes: usize) -> Result<usize> {
        let (mut block, mut count) = (Vec::new(), 0);
        while let Some(row) = rows.get(count).filter(|_| block.len() < bytes) {
            pack(row, &mut block);
            count += 1;
        }
        self.blocks.push((self.rows, self.scratch.get_mut().keep(block).await?));
        self.rows += count;
        Ok(count)
    }

    /// The block that has the row at a position.
    pub fn block_of(&self, position: usize) -> usize {
        self.blocks.partition_point(|(start, _)| *start <= position).saturating_sub(1)
    }

    /// Returns the position of the first row of an existing block, and the block's rows.
    pub async fn read_block(&self, block: usize) -> Result<(usize, Vec<Row>)> {
        let (start, number) = self.blocks[block];
        let bytes = self.scratch.lock().await.read(number).await?;
        reserve(bytes.len())?;
        Ok((start, unpack_rows(&bytes)?))
    }
}
