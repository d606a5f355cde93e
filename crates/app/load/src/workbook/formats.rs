//! Finds the cells that a sheet shows differently from how it stores them.

use super::Workbook;
use crate::Result;
use calamine::DataRef;

pub(super) fn notes(workbook: &mut Workbook, sheet: &str) -> Result<Vec<String>> {
    let notes = [
        padded_number(workbook, sheet)?,
        merged_rows(workbook, sheet)?,
    ];
    Ok(notes.into_iter().flatten().collect())
}

fn padded_number(workbook: &mut Workbook, sheet: &str) -> Result<Option<String>> {
    let mut cells = workbook.worksheet_cells_reader(sheet)?;
    let widths = Vec::from_iter(cells.styles().iter().map(|style| {
        let format = style.number_format.as_ref()?;
        padded_width(&format.format_code)
    }));
    if widths.iter().all(Option::is_none) {
        return Ok(None);
    }

    while let Some((cell, style)) = cells.next_cell_with_style_id()? {
        if let Some(&Some(width)) = widths.get(style)
            && let DataRef::Float(number) = cell.get_value()
            && number.to_string().len() < width
        {
            let row = u64::from(cell.get_position().0) + 1;
            return Ok(Some(format!(
                "zeros that only a cell's format adds are left out, so {number:0width$} in row \
                 {row} is {number}; save the sheet as CSV to keep them"
            )));
        }
    }
    Ok(None)
}

/// Returns the number of digits of a format for codes, such as `00000` or `000\-00\-0000`.
fn padded_width(format: &str) -> Option<usize> {
    /// Excel allows no longer format.
    const MAX_WIDTH: usize = 255;

    let width = format.matches('0').count();
    let is_for_codes = format.chars().all(|it| "0-\\\" ".contains(it));
    (is_for_codes && (2..=MAX_WIDTH).contains(&width)).then_some(width)
}

/// Cells that are merged within one row are mostly titles, so they get no note.
fn merged_rows(workbook: &mut Workbook, sheet: &str) -> Result<Option<String>> {
    let areas = workbook.merge_cells_by_sheet_name(sheet)?;
    let tall_areas = areas.iter().filter(|area| area.start.0 < area.end.0);
    let first_row = tall_areas.map(|area| u64::from(area.start.0) + 1).min();
    Ok(first_row.map(|row| {
        format!(
            "a merged cell fills only its first row, as in row {row}; unmerge such cells, and \
             fill them down"
        )
    }))
}
